package opsim

import (
	"strings"
	"testing"
	"time"
)

// The tests in this file inject their faults at named points, so they do not depend on one seed's timing.

// directed runs a few seeds of a script without random faults. Each transcript must have all of want.
func directed(t *testing.T, setup func(*World) Script, want ...string) (transcripts []string) {
	t.Helper()
	for seed := range uint64(4) {
		r := run(t, Scenario{Name: t.Name(), Setup: func(w *World) Script {
			s := setup(w)
			s.NoFaults, s.Instead = true, nil
			s.MayRefuse = always // want says how the run ends
			return s
		}}, seed)
		if r.Violation != nil {
			t.Fatal(r.Report())
		}
		for _, text := range want {
			if !strings.Contains(r.Transcript, text) {
				t.Fatalf("want %q in:\n%s", text, r.Report())
			}
		}
		transcripts = append(transcripts, r.Transcript)
	}
	return transcripts
}

// injectAt injects a fault on a host at the first point of a kind whose name ends in suffix.
func (w *World) injectAt(kind PointKind, suffix string, f Fault, host string) {
	w.At(kind, suffix, func(at Point) { w.Inject(at, f, w.Host(host)) })
}

func TestFullDiskRefusesTheStop(t *testing.T) {
	fillAfter := func(w *World, kind PointKind, suffix string) {
		w.At(kind, suffix, func(at Point) {
			w.Inject(at, FillDisk, w.Host("m2"))
			w.At(BeforeAct, "stop m2", func(Point) {
				if w.Host("m2").Free == 0 {
					w.Failf(WrongResult, "m2 is stopped on a full disk")
				}
			})
		})
	}
	for name, setup := range map[string]func(*World) Script{
		"restart": func(w *World) Script {
			w.Bootstrap(3, Theseus)
			fillAfter(w, AtRecord, "resume ")
			return Script{Commands: []string{"cluster restart"}}
		},
		"stop": func(w *World) Script {
			w.Bootstrap(3, Theseus)
			fillAfter(w, AtRecord, "resume ")
			whole := func(*Host) bool { return w.operators[0].Last().Code == 0 }
			return Script{Commands: []string{"cluster stop"}, Announced: warnedOfOutage, MayStayDown: whole}
		},
		"upgrade": func(w *World) Script {
			fillAfter(w, BetweenSteps, "m2-gate")
			return newMigration(w, 3, Etcd35, Theseus).script("upgrade apply")
		},
		"rollback": func(w *World) Script {
			fillAfter(w, BetweenRuns, "")
			return newMigration(w, 3, Etcd35, Theseus).script("upgrade apply", "upgrade rollback")
		},
	} {
		t.Run(name, func(t *testing.T) { directed(t, setup, "m2 has 0 B free", "does stop m2") })
	}
}

func TestSlowCheckIsNamed(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Theseus)
		w.injectAt(AtRecord, "resume ", BlockSSH, "m1")
		return Script{Commands: []string{"cluster restart m1"}}
	}, "checking that the member can come back")
}

func TestInterruptIsNoLostQuorum(t *testing.T) {
	for _, transcript := range directed(t, func(w *World) Script {
		w.Bootstrap(5, Theseus)
		w.At(AtRecord, "resume ", func(at Point) {
			for _, h := range without(w.Hosts[1:], func(h *Host) bool { return h.Server.leads() })[:2] {
				h.Supervised = false
				w.Inject(at, KillMember, h)
			}
			w.After(w.Between(6*time.Second, 12*time.Second), func() { w.Inject(at, CtrlC, nil) })
		})
		return Script{Commands: []string{"cluster restart m1"}}
	}, "interrupted") {
		if strings.Contains(transcript, "no quorum is visible") || strings.Contains(transcript, "context canceled") {
			t.Fatal(transcript)
		}
	}
}

func TestRemoveKeepsTheOnlyCopy(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd35)
		return besideEmptyMajority(w, w.Hosts[0], "cluster remove m1")
	}, "m1 may hold the only copy")
}

func TestUndoStaysOpenWhileItsHostIsUnreachable(t *testing.T) {
	directed(t, func(w *World) Script {
		w.At(BetweenRuns, "", func(Point) { w.injectAt(AfterAct, "stop m2", BlockSSH, "m2") })
		return newMigration(w, 3, Etcd35, Theseus).script("upgrade apply", "upgrade rollback")
	}, "resumes the undo")
}

func TestRollbackOfAStoppedClusterKnowsItsVersion(t *testing.T) {
	directed(t, func(w *World) Script {
		w.At(BetweenRuns, "", func(at Point) {
			w.Host("m1").Supervised = false
			w.Inject(at, KillMember, w.Host("m1"))
		})
		return newMigration(w, 1, Etcd34, Etcd35).script("upgrade apply --yes", "upgrade rollback")
	}, "the voters' hashes equal the source's")
}

func TestRollbackOfAStoppedClusterCopiesItsDataAside(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd35)
		w.AddLearner("learner", Etcd35) // it never passes a health check
		w.At(BetweenRuns, "", func(at Point) {
			for _, h := range w.Hosts {
				h.Supervised = false
				w.Inject(at, KillMember, h)
			}
		})
		return w.planMigration(Etcd35, Theseus).script("upgrade apply", "upgrade rollback")
	}, "] verify-data")
}

func TestRollbackOfOneMemberCanBeRepeated(t *testing.T) {
	directed(t, func(w *World) Script {
		w.At(AtRecord, "backed ", func(at Point) { w.Inject(at, KillCommand, nil) })
		return newMigration(w, 3, Etcd35, Theseus).script("upgrade apply", "upgrade rollback --member m2")
	}, "FAULT kill the command")
}

// fork restarts a member with --force-new-cluster, and removes the flag again.
func (h *Host) fork() {
	h.SetFlag("force-new-cluster", "true")
	h.Kill()
	_ = h.Start() // nothing prevents it
	h.SetFlag("force-new-cluster", "")
	h.w.Disturb(h)
}

func TestUpgradeDoesNotBelieveAForkedMember(t *testing.T) {
	for _, transcript := range directed(t, func(w *World) Script {
		w.At(BetweenRuns, "", func(Point) { w.Host("m1").fork() })
		return newMigration(w, 5, Etcd35, Theseus).script("upgrade apply", "upgrade rollback")
	}) {
		if _, after, _ := strings.Cut(transcript, "$ theseus upgrade rollback"); strings.Contains(after, "does stop m1") {
			t.Fatal(transcript)
		}
	}
	for _, transcript := range directed(t, func(w *World) Script {
		w.At(AfterAct, "stop m2", func(at Point) {
			w.Host("m1").fork()
			w.Inject(at, KillCommand, nil)
			w.Inject(at, BlockSSH, w.Host("m2"))
		})
		return newMigration(w, 3, Etcd35, Theseus).script("upgrade apply")
	}) {
		if strings.Contains(transcript, "m2 is not a member") {
			t.Fatal(transcript)
		}
	}
}

func TestRecoverFindsAnUndoThatItsJournalLacks(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Theseus)
		w.Inventory = withArchive
		w.TakeBackup()
		d := &disaster{w: w}
		d.stopAll()
		d.idle = nil // nobody starts them meanwhile
		// The resumed process has reserved no space in its journal.
		w.At(BetweenSteps, "m2-activate", func(at Point) { w.Inject(at, KillCommand, nil) })
		w.At(BetweenSteps, "m3-activate", func(at Point) { w.Inject(at, FillJournal, nil) })
		return d.script("cluster recover --from m1")
	}, "this run was partly undone")
}

// servingRestore is a restore of a cluster that serves.
func servingRestore(w *World) Script {
	w.Bootstrap(3, Theseus)
	w.Inventory = withArchive
	w.TakeBackup()
	return (&disaster{w: w}).script(w.rewind())
}

func TestRestoreOfTheLatestStateNoticesLaterWrites(t *testing.T) {
	for flags, want := range map[string]string{"": "to accept that, add --exact", " --exact": "incomplete: the cluster has taken writes"} {
		directed(t, func(w *World) Script {
			s := servingRestore(w)
			s.Commands = []string{"cluster restore" + flags}
			return s
		}, "since the plan was made", want)
	}
}

func TestUndoReportsAMemberThatExits(t *testing.T) {
	directed(t, func(w *World) Script {
		s := servingRestore(w)
		w.Host("m3").Supervised = false
		w.injectAt(BetweenSteps, "-stop", MoveDataDir, "m1") // the run is refused, and undone
		w.injectAt(BeforeAct, "start m3", MoveDataDir, "m3")
		return s
	}, "m3 exited after it started", "m1 is not running")
}

func TestAbandonSparesAMemberWhoseDefinitionHasMoved(t *testing.T) {
	directed(t, func(w *World) Script {
		s := servingRestore(w)
		w.injectAt(BetweenSteps, "m3-activate", AddBadFlag, "m1")
		w.At(BetweenRuns, "", func(at Point) {
			w.Inject(at, MoveDataDir, w.Host("m3"))
			w.Inject(at, FillJournal, nil) // so the data of m2 cannot be copied
		})
		s.Follow = func(*Process, string, [][]string) [][]string {
			return [][]string{complete([]string{"cluster", "abandon"})}
		}
		return s
	}, "it may have run on m2, m3")
}

func TestUnsafeUndoNamesTheMembersThatAreDown(t *testing.T) {
	directed(t, func(w *World) Script {
		w.At(AtRecord, "intent 5-m3-activate", func(at Point) {
			w.Inject(at, BlockSSH, w.Host("m2"))
			w.Inject(at, BlockSSH, w.Host("m3"))
		})
		return servingRestore(w)
	}, "the run is unfinished; m1 is down; m2 may be down; m3 may be down", "3 members serve")
}

func TestRestoreNoticesAForkedMember(t *testing.T) {
	directed(t, func(w *World) Script {
		w.injectAt(BeforeAct, "start m2", AddForce, "m2")
		return servingRestore(w)
	}, "m2 runs as a cluster of its own")
}

func TestRestoreWaitsForTheElectionOfASingleMember(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(1, Theseus)
		w.Inventory = withArchive
		w.TakeBackup()
		h := w.Host("m1")
		h.Stop()
		h.Server = &Server{Host: h, Program: h.Program, Args: h.Args}
		h.Server.boot()
		return (&disaster{w: w}).script(w.rewind())
	}, "The cluster is serving")
}

func TestRollbackExcusesALearnerOnItsOldProgram(t *testing.T) {
	directed(t, func(w *World) Script {
		m := newMigration(w, 3, Etcd34, Theseus)
		if len(w.Hosts) == 3 {
			h := w.AddLearner("learner", Etcd34)
			h.SetFlag("listen-client-urls", "http://0.0.0.0:2379")
			h.SetFlag("listen-peer-urls", "http://0.0.0.0:2380")
			h.Server.Args = h.Args
		}
		w.injectAt(BetweenRuns, "", putOldProgramBack(Etcd34), "learner")
		return m.script("upgrade apply --yes", "upgrade rollback --member m2")
	}, "m2 listens: theseus", "REPAIR put the old program back on learner")
}

func TestUndoStartsAMemberThatCameUpBeforeItsStop(t *testing.T) {
	directed(t, func(w *World) Script {
		s := newMigration(w, 3, Etcd36, Theseus).script("upgrade apply")
		h := w.Host("m1")
		h.Stop()
		start := func(Point) {
			h.wanted, h.Server = true, &Server{Host: h, Program: h.Program, Args: h.Args}
			h.Server.boot()
		}
		w.At(BetweenSteps, "m1-gate", func(at Point) {
			start(at)
			w.At(AtRecord, "-m1-swap", func(Point) { h.Stop() })
		})
		w.At(AtRecord, "back ", start)
		return s
	}, "does stop m1", "m1 was started on its previous version")
}

func TestRebuildNoticesAFirewallThatRefusesNewPeers(t *testing.T) {
	for blocked, want := range map[int]string{1: "verified:", 3: "cannot open a new connection"} {
		directed(t, func(w *World) Script {
			s := newSequence(w, 3, Etcd35).script()
			s.Commands, s.Next, s.Follow = []string{w.rewind()}, nil, givingUp
			for _, h := range w.Hosts[:blocked] {
				h.refusesProbes = true
			}
			return s
		}, want)
	}
}
