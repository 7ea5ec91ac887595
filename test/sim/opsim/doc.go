// Package opsim is the deterministic simulator of the operator's commands. It runs the real command
// lines of `theseus cluster` and `theseus upgrade` against modelled hosts and members, in the virtual
// time of testing/synctest, injects faults, follows the commands' advice, and checks that:
//
//   - no acknowledged write is lost, unless the confirmed plan said so;
//   - a command never starts a second quorum beside one that it could have seen;
//   - a command never takes a working quorum away, except in a stop that its plan announces;
//   - every run ends done, or with every member up that was up, and so does following its advice;
//   - no Kubernetes control plane runs across a restore, or is left stopped;
//   - a run that ends leaves no helper pod, finalizer or lock in a StatefulSet (statefulset.go);
//   - a command succeeds once the faults are repaired (progress.go);
//   - exit 0 agrees with the model (success.go).
//
// A command could have seen whatever was so when its current step began. It is not blamed for a
// fault that was injected since then. Other excuses come from typed fields of its plan (plan.go) or from
// the model (excuse.go), and never from its output.
//
// # Two operators
//
// The operator of most scenarios (advice.go) repairs every fault when an advice is not a command, so those
// scenarios test the commands' safety. The literal operator (literal.go) tests the advice itself: it also reads
// `theseus top`, does only what is named, and meets faults that are permanent (trouble.go, setbacks.go).
//
// # Determinism
//
// Every call to the model first sleeps for a time that is a hash of the seed, the operator, the
// target, the method and the clock. Calls that differ therefore reach the model one at a time and in
// one order, however the goroutines are scheduled. All other choices are made under the model's lock.
//
// # Adding a command
//
// Write a [Scenario] in a file of its own and list it in scenarios.go; restart.go is an example. Add the
// command to the promises in success.go, the tasks in sequence.go and the table of TestBadDefinitions. To
// model an optional interface, add its methods to [Executor] or [Process], built on Executor.read,
// Executor.act or Process.do. The functions that those call, scenarios and faults all run with the
// model locked, and must not block.
package opsim
