package glance

import (
	"context"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"theseus/internal/platform"
)

// terminal says whether a table can be painted on f.
func terminal(f *os.File) bool {
	_, err := unix.IoctlGetTermios(int(f.Fd()), platform.GetTermios)
	return err == nil && os.Getenv("TERM") != "dumb"
}

// screen is top on a terminal.
type screen struct {
	out, in *os.File
	every   time.Duration
}

// What is asked of the terminal: a second screen without a cursor, and the first one back.
const (
	enter = "\x1b[?1049h\x1b[?25l"
	leave = "\x1b[?25h\x1b[?1049l"
)

// run paints until q is pressed or ctx ends, and leaves the terminal as it was.
func (s screen) run(ctx context.Context, eye *Eye) error {
	restore := s.hush()
	defer restore()
	if _, err := s.out.WriteString(enter); err != nil {
		return err
	}
	defer func() { _, _ = s.out.WriteString(leave) }() // the terminal may have gone
	keys := make(chan byte)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go s.read(ctx, keys) // ends with the process: a read of a terminal cannot be called off
	tick := time.NewTicker(s.every)
	defer tick.Stop()
	for {
		c := eye.Look(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err := s.paint(c); err != nil {
			return err
		}
		select {
		case k := <-keys:
			if k == 'q' || k == 'Q' || k == 3 || k == 27 {
				return nil
			}
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

func (s screen) paint(c Cluster) error {
	width, height := 100, 30
	if size, err := unix.IoctlGetWinsize(int(s.out.Fd()), unix.TIOCGWINSZ); err == nil && size.Col > 0 {
		width, height = int(size.Col), int(size.Row)
	}
	text := c.Text(width, os.Getenv("NO_COLOR") == "") + "\n" + c.Taken.Format(time.TimeOnly) + "  press q to quit"
	lines := strings.Split(text, "\n")
	if len(lines) > height && height > 0 {
		lines = lines[:height]
	}
	_, err := s.out.WriteString("\x1b[H" + strings.Join(lines, "\x1b[K\n") + "\x1b[K\x1b[J")
	return err
}

// hush has keys come one by one and unseen. Ctrl-C stays a signal.
func (s screen) hush() (restore func()) {
	fd := int(s.in.Fd())
	old, err := unix.IoctlGetTermios(fd, platform.GetTermios)
	if err != nil {
		return func() {}
	}
	quiet := *old
	quiet.Lflag &^= unix.ECHO | unix.ICANON
	quiet.Cc[unix.VMIN], quiet.Cc[unix.VTIME] = 1, 0
	_ = unix.IoctlSetTermios(fd, platform.SetTermios, &quiet)
	return func() { _ = unix.IoctlSetTermios(fd, platform.SetTermios, old) }
}

func (s screen) read(ctx context.Context, keys chan<- byte) {
	for b := make([]byte, 1); ; {
		if n, err := s.in.Read(b); n == 0 || err != nil {
			return
		}
		select {
		case keys <- b[0]:
		case <-ctx.Done():
			return
		}
	}
}
