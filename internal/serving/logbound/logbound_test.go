package logbound

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestLongFieldsAreCut(t *testing.T) {
	inner, logs := observer.New(zap.InfoLevel)
	long := strings.Repeat("x", 1<<20)
	zap.New(New(inner)).With(zap.String("with", long)).Warn("rejected", zap.String("name", long), zap.Error(errors.New(long)),
		zap.Strings("many", slices.Repeat([]string{"name"}, 10_000)), zap.Int("short", 7))
	fields := logs.All()[0].ContextMap()
	if size := len(fmt.Sprint(fields)); size > 5*maxFieldBytes || fields["short"] != int64(7) || len(fields) != 5 {
		t.Errorf("%d fields of %d bytes, short is %v", len(fields), size, fields["short"])
	}
}

func TestFloodIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner, logs := observer.New(zap.InfoLevel)
		lg := zap.New(New(inner))
		for _, report := range []func(){func() { time.Sleep(window); synctest.Wait() }, func() { _ = lg.Sync() }} {
			const lines = 10_000
			for i := range lines {
				lg.With(zap.Int("connection", i)).Warn("rejected")
			}
			lg.Warn("other")
			report()
			written, counts := logs.FilterMessage("rejected").Len(), logs.FilterMessage("suppressed log lines").All()
			if written == 0 || written > messageBytes/lineBytes || len(counts) != 1 || counts[0].ContextMap()["count"] != int64(lines-written) {
				t.Errorf("%d lines were written, and reported: %v", written, counts)
			}
			if logs.FilterMessage("other").Len() != 1 || logs.FilterMessageSnippet("too frequent").Len() != 1 {
				t.Error("want the other message and one notice")
			}
			logs.TakeAll()
		}
	})
}
