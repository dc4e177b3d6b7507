package desired

import (
	"reflect"
	"testing"
	"time"
)

func TestDeclaredHealthcheck(t *testing.T) {
	test := []string{"CMD", "true"}
	for text, want := range map[string]Healthcheck{
		"{test: [CMD, 'true']}":                            {Test: test},
		"{test: [CMD, 'true'], interval: 30s, retries: 3}": {Test: test, Interval: 30 * time.Second, Retries: 3},
		"{timeout: 2s, start_period: 1m}":                  {Timeout: 2 * time.Second, StartPeriod: time.Minute},
		"{disable: true}":                                  {Disable: true},
	} {
		d, err := compose("services: {web: {image: nginx, healthcheck: " + text + "}}")
		if err != nil {
			t.Fatal(err)
		}
		if got := d.Service("web").DeclaredHealthcheck(); !reflect.DeepEqual(*got, want) {
			t.Errorf("%s: got %+v, want %+v", text, *got, want)
		}
	}
}
