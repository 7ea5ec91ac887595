package opsim

import "testing"

func TestRotationSaysHowToStartAStoppedCluster(t *testing.T) {
	directed(t, func(w *World) Script {
		return createdSite(w, afterTrouble("cluster tls rotate-ca peer", stoppedMember, 3))
	}, "$ theseus cluster start")
}
