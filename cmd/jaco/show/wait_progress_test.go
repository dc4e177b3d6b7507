package show

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitProgressDoesNotFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		p := &waitProgress{out: &out}
		p.report("bob\nshop 0")
		if out.String() != "bob\nshop 0\n" {
			t.Errorf("the first report is %q", out.String())
		}
		for i := range 3000 {
			p.report(fmt.Sprint("bob\nshop ", i))
			<-time.After(100 * time.Millisecond)
		}
		<-time.After(time.Hour)
		p.stop()
		text := out.String()
		if strings.Count(text, "bob") != 1 || strings.Count(text, "\n") > 30 || !strings.HasSuffix(text, "shop 2999\n") {
			t.Errorf("five minutes of changes printed:\n%s", text)
		}
	})
}
