package main

import (
	"context"
	"fmt"
	"time"

	"theseus/internal/ops/client/traffic"
	"theseus/internal/ops/inventory"
)

const (
	writers   = 4
	every     = 20 * time.Millisecond
	patience  = 5 * time.Second
	keysFirst = 500 // written before anything else
)

// startLoad starts the clients and writes the initial keys.
func startLoad(ctx context.Context, inv *inventory.Inventory) (*traffic.Writers, error) {
	cli, err := inv.Client()
	if err != nil {
		return nil, err
	}
	l, err := traffic.Start(traffic.Options{Client: cli, Prefix: "app/", Writers: writers, Every: every, Timeout: patience})
	if err != nil {
		return nil, err
	}
	for i := range keysFirst {
		if _, err := l.Put(ctx, fmt.Sprintf("seed/%04d", i), "some value"); err != nil {
			l.Stop()
			return nil, fmt.Errorf("fill the cluster: %w", err)
		}
	}
	return l, nil
}

// told is the summary.
func told(r traffic.Result) string {
	text := fmt.Sprintf("The demo's own clients made %d requests: %d failed, the longest gap in writes was %s.\nOf %d acknowledged writes %d were lost, and the watcher missed %d.",
		r.Requests, r.Failed, r.LongestGap.Round(time.Millisecond), r.Acked, r.Lost, r.Missed)
	if len(r.Failures) > 0 {
		text += "\nFirst failure (the clients do not retry): " + r.Failures[0].Err.Error()
		text += "\nA request that is in flight at an etcd member can fail when it stops: docs/operate/upgrade.md#client-impact"
	}
	return text
}
