package ctl

import (
	"fmt"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"theseus/internal/cli/kubeobject"
)

// printObjects prints the values that are Kubernetes objects, and fails afterwards if there are others.
func (a keyCommands) printObjects(all []*mvccpb.KeyValue) error {
	failed := 0
	for _, kv := range all {
		if err := kubeobject.Print(a.o.Stdout, a.o.Stderr, kv.Key, kv.Value); err != nil {
			fmt.Fprintln(a.o.Stderr, err)
			failed++
		}
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d values could not be decoded: read them without --decode", failed, len(all))
	}
	return nil
}
