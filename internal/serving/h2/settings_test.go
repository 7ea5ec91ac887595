package h2

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
)

// windowChanges is a client that opens streams, changes their window, and then makes a call.
type windowChanges struct {
	frames   int
	perFrame int
	pause    time.Duration // before each frame
	constant bool          // every value is the same
	closes   bool          // all streams but one are closed first
}

const resizedStreams = 1024

// run returns the result of the final call. It ignores write errors, because the result shows them.
func (w windowChanges) run(t *testing.T) string {
	ours, theirs := net.Pipe()
	defer ours.Close()
	go newConn(echoServer(Options{}), theirs, nil).serve()
	p := newPeer(t, ours)
	const last = 2*resizedStreams + 1
	go func() {
		_, _ = io.WriteString(ours, http2.ClientPreface)
		_ = p.fr.WriteSettings()
		for id := uint32(1); id <= last; id += 2 {
			p.headers(id, false, request()...)
		}
		for id := uint32(1); w.closes && id < last; id += 2 {
			_ = p.fr.WriteRSTStream(id, http2.ErrCodeCancel)
		}
		window := http2.Setting{ID: http2.SettingInitialWindowSize, Val: 100}
		for range w.frames {
			settings := make([]http2.Setting, w.perFrame)
			for i := range settings {
				if !w.constant {
					window.Val++
				}
				settings[i] = window
			}
			time.Sleep(w.pause)
			_ = p.fr.WriteSettings(settings...)
		}
		_ = p.fr.WriteData(last, true, message("hi"))
	}()
	return p.result(last)
}

func TestWindowChangesAreBounded(t *testing.T) {
	const refused = "GOAWAY ENHANCE_YOUR_CALM too_many_window_changes"
	const many = 2 * resizeBurst
	const allowedPause = 2 * time.Second * resizedStreams / resizedStreamsPerSecond
	for name, tt := range map[string]struct {
		client windowChanges
		want   string
	}{
		"a burst":                  {windowChanges{frames: resizeBurst - 1, perFrame: 1}, ok1},
		"many values in one frame": {windowChanges{frames: 2, perFrame: 2700}, ok1},
		"the same value":           {windowChanges{frames: many, perFrame: 1, constant: true}, ok1},
		"below the rate":           {windowChanges{frames: many, perFrame: 1, pause: allowedPause}, ok1},
		"above the rate":           {windowChanges{frames: many, perFrame: 1, pause: allowedPause / 8}, refused},
		"after the streams closed": {windowChanges{frames: many, perFrame: 1, pause: allowedPause / 8, closes: true}, refused},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if got := tt.client.run(t); got != tt.want {
					t.Errorf("got %q, want %q", got, tt.want)
				}
				time.Sleep(time.Minute) // in virtual time, for the client's remaining pauses
			})
		})
	}
}
