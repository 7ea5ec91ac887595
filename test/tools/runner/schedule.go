package main

import (
	"flag"
	"fmt"
	"sync"
)

// schedule says which steps may run at the same time.
type schedule struct {
	jobs  int
	alone string // a step that needs an idle machine
}

// parseSchedule reads the flags at the start of args, and returns the other arguments.
func parseSchedule(args []string) (schedule, []string, error) {
	var s schedule
	flags := flag.NewFlagSet("resume", flag.ContinueOnError)
	flags.IntVar(&s.jobs, "jobs", 1, "how many steps run at the same time")
	flags.StringVar(&s.alone, "alone", "", "a `step` beside which no other runs")
	if err := flags.Parse(args); err != nil {
		return s, nil, err
	}
	if s.jobs < 1 {
		return s, nil, fmt.Errorf("-jobs is %d; it must be at least 1", s.jobs)
	}
	return s, flags.Args(), nil
}

// each starts the steps in order, and returns when all have ended.
func (s schedule) each(steps []string, run func(index int, step string)) {
	var running sync.WaitGroup
	slots := make(chan struct{}, s.jobs)
	for i, step := range steps {
		if step == s.alone {
			running.Wait()
			run(i, step)
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			run(i, step)
			<-slots
		})
	}
	running.Wait()
}
