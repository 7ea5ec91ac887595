// Package logbound bounds how fast a zap log can grow. Clients and peers cause some lines, and choose
// some of their fields, without any permission.
//
// A long field is cut. Each message has an allowance of bytes for a minute. The first line beyond it
// is replaced by a notice, and the number of suppressed lines is logged when the minute ends, or at Sync.
package logbound

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

const (
	maxFieldBytes = 4 << 10

	window = time.Minute
	// messageBytes is the allowance of one message in a window, and debugBytes that at the debug level.
	// A line counts as lineBytes and the text of its fields.
	messageBytes = 128 << 10
	debugBytes   = 4 << 20
	lineBytes    = 128
	// maxMessages bounds the allowances of a window. Further messages share one.
	maxMessages = 4096
)

// New returns a core that writes to inner. It never suppresses a line above the error level.
func New(inner zapcore.Core) zapcore.Core { return core{inner, &budget{out: inner}} }

type core struct {
	zapcore.Core
	budget *budget
}

// With implements zapcore.Core.
func (c core) With(fields []zapcore.Field) zapcore.Core {
	fields, _ = shortened(fields)
	return core{c.Core.With(fields), c.budget}
}

// Check implements zapcore.Core.
func (c core) Check(e zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if !c.Enabled(e.Level) || (e.Level <= zapcore.ErrorLevel && !c.budget.admit(e)) {
		return checked
	}
	return checked.AddCore(e, c)
}

// Write implements zapcore.Core.
func (c core) Write(e zapcore.Entry, fields []zapcore.Field) error {
	fields, bytes := shortened(fields)
	c.budget.charge(e, bytes)
	return c.Core.Write(e, fields)
}

// Sync implements zapcore.Core.
func (c core) Sync() error {
	c.budget.report()
	return c.Core.Sync()
}

// shortened returns the fields with long ones cut, and about how many bytes they have.
func shortened(fields []zapcore.Field) (_ []zapcore.Field, bytes int) {
	fields = slices.Clone(fields)
	for i, f := range fields {
		text := textOf(f)
		if len(text) > maxFieldBytes {
			text = fmt.Sprintf("%s... (%d bytes)", strings.ToValidUTF8(text[:maxFieldBytes], "?"), len(text))
			fields[i] = zap.String(f.Key, text)
		}
		bytes += len(f.Key) + len(text)
	}
	return fields, bytes
}

// textOf returns the value of a field that may be long. Byte strings are left whole: they hold stacks.
func textOf(f zapcore.Field) string {
	switch f.Type {
	case zapcore.StringType:
		return f.String
	case zapcore.ErrorType, zapcore.StringerType, zapcore.ArrayMarshalerType, zapcore.ObjectMarshalerType, zapcore.ReflectType:
		values := zapcore.NewMapObjectEncoder()
		f.AddTo(values)
		return fmt.Sprint(values.Fields[f.Key])
	default:
		return ""
	}
}

// budget holds the allowances of a core and of all that are derived from it.
type budget struct {
	out zapcore.Core

	mu    sync.Mutex // guards what follows
	since time.Time  // the start of the window
	used  map[message]int
	// suppressed counts the lines since the last report. The timer is running if it has entries.
	suppressed map[message]int
	timer      *time.Timer
}

type message struct {
	level zapcore.Level
	text  string
}

// messageOf returns the message whose allowance e uses. b.mu must be held.
func (b *budget) messageOf(e zapcore.Entry) message {
	if b.used == nil || e.Time.Sub(b.since) >= window {
		b.since, b.used = e.Time, map[message]int{}
	}
	m := message{e.Level, e.Message}
	if _, known := b.used[m]; !known && len(b.used) >= maxMessages {
		m.text = "(various)"
	}
	return m
}

func (b *budget) charge(e zapcore.Entry, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	m := b.messageOf(e)
	b.used[m] += lineBytes + len(e.Message) + bytes
}

// admit reports whether the message of e has some of its allowance left, and counts the line if not.
func (b *budget) admit(e zapcore.Entry) bool {
	allowance := messageBytes
	if e.Level == zapcore.DebugLevel {
		allowance = debugBytes
	}
	b.mu.Lock()
	m := b.messageOf(e)
	if b.used[m] < allowance {
		b.mu.Unlock()
		return true
	}
	if b.suppressed == nil {
		b.suppressed, b.timer = map[message]int{}, time.AfterFunc(window-e.Time.Sub(b.since), b.report)
	}
	b.suppressed[m]++
	first := b.suppressed[m] == 1
	b.mu.Unlock()
	if first {
		b.write(m, "a log message is too frequent; suppressing it for up to a minute")
	}
	return false
}

// report logs how many lines were suppressed.
func (b *budget) report() {
	b.mu.Lock()
	counts := b.suppressed
	if b.suppressed = nil; counts != nil {
		b.timer.Stop()
	}
	b.mu.Unlock()
	for m, n := range counts {
		b.write(m, "suppressed log lines", zap.Int("count", n))
	}
}

func (b *budget) write(about message, text string, fields ...zapcore.Field) {
	e := zapcore.Entry{Level: about.level, Time: time.Now(), Message: text}
	_ = b.out.Write(e, append(fields, zap.String("suppressed-msg", about.text))) // there is no other place to report to
}
