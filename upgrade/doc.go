// Package upgrade implements the "theseus upgrade" command, which upgrades or rolls back a
// running cluster one member at a time.
//
// An upgrade has four stages:
//
//  1. [LoadInventory] reads the file that lists the members, their hosts and the target.
//  2. [Gather] queries the members and their hosts, and returns facts.
//  3. Package [theseus/upgrade/plan] turns the facts into findings and a list of steps.
//  4. [Run] executes the steps through the executors of package [theseus/upgrade/host].
//
// Run writes each step to a journal before and after it executes the step. After a crash,
// call Run again with the same state directory to resume. [Rollback] reverses the recorded
// steps and resumes in the same way. A lock allows one run per state directory. [Follow]
// reads the progress of a run from another process, and [Rehearse] runs the plan on a
// temporary copy of the cluster.
//
// This package holds only the public names. The code is in the packages under upgrade/internal,
// and in the internal packages inventory, journal, runner, health, display and runcli.
//
// docs/operate/upgrade.md is the operator's guide, docs/format/journal.md defines the
// journal, and DESIGN.md in this directory explains the design.
package upgrade
