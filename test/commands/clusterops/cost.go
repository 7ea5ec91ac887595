package clusterops

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// Cost is what one command took. It leaves out the members and the programs that the command ran.
type Cost struct {
	Took           time.Duration
	ResidentBytes  int64 // at the peak
	Stdout, Stderr string
}

// Measure runs `theseus ARGS -f INVENTORY`, which must succeed.
func (c *Cluster) Measure(args ...string) Cost {
	c.t.Helper()
	var stdout, stderr strings.Builder
	cmd := c.command(args...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	cost, err := CostOf(cmd)
	if err != nil {
		c.t.Fatalf("theseus %s: %v\n%s%s", strings.Join(args, " "), err, &stdout, &stderr)
	}
	cost.Stdout, cost.Stderr = stdout.String(), stderr.String()
	return cost
}

// CostOf runs cmd, and returns its time and memory.
func CostOf(cmd *exec.Cmd) (cost Cost, err error) {
	began := time.Now()
	if err := cmd.Start(); err != nil {
		return cost, err
	}
	ended, sample := make(chan error, 1), time.NewTicker(10*time.Millisecond)
	defer sample.Stop()
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case <-sample.C:
			cost.sample(cmd.Process.Pid)
		case err := <-ended:
			cost.Took = time.Since(began)
			return cost, err
		}
	}
}

// sample reads /proc, because the usage that wait returns includes the memory of the parent at the fork.
func (c *Cost) sample(pid int) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // the process may have ended
	for line := range strings.Lines(string(status)) {
		var kib int64
		if _, err := fmt.Sscanf(line, "VmHWM: %d", &kib); err == nil {
			c.ResidentBytes = max(c.ResidentBytes, kib<<10)
		}
	}
}
