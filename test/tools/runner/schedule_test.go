package main

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestSchedule(t *testing.T) {
	steps := []string{"a", "b", "c", "d"}
	lengths := []time.Duration{5, 1, 1, 1}
	for flags, want := range map[string][]time.Duration{
		"":                 {0, 5, 6, 7},
		"-jobs 2":          {0, 0, 1, 2},
		"-jobs 2 -alone a": {0, 5, 5, 6},
		"-jobs 2 -alone c": {0, 0, 5, 6},
	} {
		t.Run(flags, func(t *testing.T) {
			s, _, err := parseSchedule(strings.Fields(flags))
			if err != nil {
				t.Fatal(err)
			}
			synctest.Test(t, func(t *testing.T) {
				begin := time.Now()
				starts, ended := make([]time.Duration, len(steps)), make([]bool, len(steps))
				s.each(steps, func(i int, _ string) {
					starts[i] = time.Since(begin)
					time.Sleep(lengths[i])
					ended[i] = true
				})
				if !slices.Equal(starts, want) || slices.Contains(ended, false) {
					t.Errorf("the steps started at %v, want %v; ended: %v", starts, want, ended)
				}
			})
		})
	}
}

func TestScheduleNeedsAJob(t *testing.T) {
	if _, _, err := parseSchedule([]string{"-jobs", "0"}); err == nil {
		t.Error("-jobs 0 was accepted")
	}
}
