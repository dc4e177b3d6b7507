package ingress

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// certmagic logs its storage object. Only the object's type may be printed.
func TestLogOmitsPointerContents(t *testing.T) {
	var out bytes.Buffer
	s := &Server{options: Options{Log: slog.New(slog.NewTextHandler(&out, nil))}}
	c := newCaddyStorage(s)
	c.mu.Lock() // anything that needs the lock would now block
	defer c.mu.Unlock()
	c.probes["rw_test_1"] = []byte("value")
	core := newLogCore(s).With([]zapcore.Field{zap.Any("storage", c), zap.Any("names", []string{"a.example.com"})})
	if err := core.Write(zapcore.Entry{Level: zapcore.WarnLevel, Message: "text"}, []zapcore.Field{zap.Any("again", c)}); err != nil {
		t.Fatal(err)
	}
	line := out.String()
	for _, want := range []string{"storage=*ingress.caddyStorage", "again=*ingress.caddyStorage", "names=[a.example.com]", "msg=text"} {
		if !strings.Contains(line, want) {
			t.Errorf("no %s in %s", want, line)
		}
	}
	if strings.Contains(line, "rw_test_1") {
		t.Errorf("the object's content was logged: %s", line)
	}
}

func TestLogEncodesFieldsOnlyForWrittenEntries(t *testing.T) {
	var out bytes.Buffer
	s := &Server{options: Options{Log: slog.New(slog.NewTextHandler(&out, nil))}}
	encoded := 0
	request := zapcore.ObjectMarshalerFunc(func(encoder zapcore.ObjectEncoder) error {
		encoded++
		encoder.AddString("uri", "/a")
		return nil
	})
	parent := zap.New(newLogCore(s)).With(zap.Object("request", request))
	first := parent.With(zap.Int("read", 1))
	parent.With(zap.Int("read", 2)).Debug("dropped")
	if encoded != 0 {
		t.Errorf("the request was encoded %d times without a log line", encoded)
	}
	first.Warn("text", zap.Int("status", 502))
	if want := "msg=text request=map[uri:/a] read=1 status=502 "; !strings.Contains(out.String(), want) {
		t.Errorf("no %q in %q", want, out.String())
	}
}
