package sample

import (
	"os"
	"testing"
)

func TestPass(t *testing.T) { t.Log("all is well") }

func TestFail(t *testing.T) { t.Error("got 1, want 2") }

func TestSkip(t *testing.T) {
	for _, name := range []string{"a", "b"} {
		t.Run(name, func(t *testing.T) {
			t.Log("looking for a disk")
			t.Skip("needs a disk\nand says more")
		})
	}
}

func TestSkipUnlessWanted(t *testing.T) {
	if os.Getenv("WANTED") != "Wanted" {
		t.Skip("set WANTED")
	}
}

func TestPanic(t *testing.T) {
	go panic("in a goroutine")
	select {}
}

func TestHang(t *testing.T) { select {} }

func TestExit(t *testing.T) {
	t.Log("last words")
	os.Exit(3)
}
