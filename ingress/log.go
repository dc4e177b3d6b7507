package ingress

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"go.uber.org/zap/zapcore"
)

// logCore forwards the zap logs of Caddy and its libraries to the Server's logger.
type logCore struct {
	server *Server
	log    *slog.Logger
	ctx    context.Context //nolint:containedctx // Caddy's context, because zap passes none
	fields []zapcore.Field // from With
}

func newLogCore(s *Server) *logCore { return &logCore{server: s, log: s.options.Log} }

// Provision implements caddy.Provisioner.
func (c *logCore) Provision(ctx caddy.Context) error {
	c.ctx = ctx
	return nil
}

// CaddyModule implements caddy.Module.
func (c *logCore) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: caddy.ModuleID(namespaceLog + c.server.options.Name), New: func() caddy.Module { return newLogCore(c.server) }}
}

// Enabled implements zapcore.Core.
func (c *logCore) Enabled(level zapcore.Level) bool {
	return c.log.Enabled(c.ctx, slogLevel(level))
}

// With implements zapcore.Core. It leaves the encoding of fields to Write, because the reverse proxy
// calls With for every request, and rarely logs anything.
func (c *logCore) With(fields []zapcore.Field) zapcore.Core {
	return &logCore{server: c.server, log: c.log, ctx: c.ctx, fields: slices.Concat(c.fields, fields)}
}

// Check implements zapcore.Core.
func (c *logCore) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	// The admin logger only warns that the admin endpoint is disabled, which is intended. Failed
	// requests are already covered by the access log and the metrics.
	if entry.LoggerName == "admin" || strings.HasPrefix(entry.LoggerName, "http.log.error") || !c.Enabled(entry.Level) {
		return checked
	}
	return checked.AddCore(entry, c)
}

// Write implements zapcore.Core.
func (c *logCore) Write(entry zapcore.Entry, fields []zapcore.Field) error {
	args := append(attributes(slices.Concat(c.fields, fields)), "logger", entry.LoggerName)
	c.log.Log(c.ctx, slogLevel(entry.Level), entry.Message, args...) //nolint:sloglint // the message comes from Caddy
	return nil
}

// Sync implements zapcore.Core.
func (c *logCore) Sync() error { return nil }

// attributes converts zap fields to slog arguments. For a pointer field it logs only the type,
// because formatting would read the object without holding the object's locks.
func attributes(fields []zapcore.Field) []any {
	encoder := zapcore.NewMapObjectEncoder()
	out := make([]any, 0, 2*len(fields))
	for i := range fields {
		if fields[i].Type == zapcore.ReflectType && reflect.ValueOf(fields[i].Interface).Kind() == reflect.Pointer {
			out = append(out, fields[i].Key, fmt.Sprintf("%T", fields[i].Interface))
			continue
		}
		clear(encoder.Fields)
		fields[i].AddTo(encoder)
		for key, value := range encoder.Fields {
			out = append(out, key, value)
		}
	}
	return out
}

// slogLevel maps a zap level to a slog level. It lowers info to debug, because Caddy logs dozens of
// info lines on every load.
func slogLevel(level zapcore.Level) slog.Level {
	switch {
	case level <= zapcore.InfoLevel:
		return slog.LevelDebug
	case level == zapcore.WarnLevel:
		return slog.LevelWarn
	default:
		return slog.LevelError
	}
}

var (
	_ zapcore.Core      = (*logCore)(nil)
	_ caddy.Provisioner = (*logCore)(nil)
)
