package cluster

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"time"
)

// Transcript records a command's output, with the time at which each line was complete.
type Transcript struct {
	began time.Time
	echo  io.Writer

	mu      sync.Mutex // guards what follows
	lines   []timedLine
	partial []byte
}

type timedLine struct {
	at   time.Duration
	text string
}

func (l timedLine) String() string { return fmt.Sprintf("%7.2f s  %s", l.at.Seconds(), l.text) }

// NewTranscript starts the clock. Unless echo is nil, it receives each line with its time.
func NewTranscript(echo io.Writer) *Transcript { return &Transcript{began: time.Now(), echo: echo} }

// Write implements [io.Writer].
func (t *Transcript) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for part := range bytes.Lines(p) {
		if t.partial = append(t.partial, part...); !bytes.HasSuffix(part, []byte("\n")) {
			break
		}
		line := timedLine{time.Since(t.began), string(t.partial)}
		t.lines, t.partial = append(t.lines, line), nil
		if t.echo != nil {
			fmt.Fprint(t.echo, line)
		}
	}
	return len(p), nil
}

// Until returns the time of the first line that matches.
func (t *Transcript) Until(pattern *regexp.Regexp) (at time.Duration, found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, line := range t.lines {
		if pattern.MatchString(line.text) {
			return line.at, true
		}
	}
	return 0, false
}

// String returns the output, with the time before each line.
func (t *Transcript) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var text strings.Builder
	for _, line := range t.lines {
		text.WriteString(line.String())
	}
	return text.String() + string(t.partial)
}
