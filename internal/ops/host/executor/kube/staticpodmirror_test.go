package kube

import (
	"context"
	"os"
	"strings"
	"testing"

	"theseus/test/harness/hosttest"
)

func TestDelayIsAddedOnlyWhereItFits(t *testing.T) {
	for text, want := range map[string]bool{
		podText: true,
		strings.Replace(podText, "metadata:\n", "metadata:\n  uid: own\n", 1):                 false,
		strings.Replace(podText, "spec:\n", "spec:\n  terminationGracePeriodSeconds: 5\n", 1): false,
		strings.Replace(podText, "    env:", "    lifecycle: {}\n    env:", 1):                false,
		strings.ReplaceAll(podText, "\n  ", "\n    "):                                         false,
		strings.ReplaceAll(podText, "\n", "\r\n"):                                             false,
	} {
		m, err := parseManifest([]byte(text))
		must(t, err)
		delayed, ok := withDelay(manifestFile{podManifest: m, text: []byte(text)}, "0123")
		if ok != want || (ok && string(withoutDelay(delayed)) != text) {
			t.Errorf("added: %t, want %t\n%s\n%s", ok, want, text, delayed)
		}
	}
}

// With a UID in the manifest, the kubelet would ignore later edits of flags.
func TestDelayOfAKilledRunIsRemoved(t *testing.T) {
	k, x := idlePod(t)
	f, err := x.read(t.Context())
	must(t, err)
	k.stopped.Store(true)
	left := strings.Replace(string(f.text), "metadata:\n", "metadata:\n  uid: abc"+delayMark, 1)
	for name, do := range map[string]func(context.Context) error{"start": x.Start, "finish": x.Finish} {
		hosttest.WriteFile(t, x.manifest, left)
		hosttest.Do(t, name, do)
		if text, err := os.ReadFile(x.manifest); err != nil || string(text) != string(f.text) {
			t.Errorf("after %s: %v\n%s", name, err, text)
		}
	}
}
