package server

import (
	"theseus/internal/serving/locks"
)

type (
	// Locks is what the lock and election services need to undo the writes of a call that has failed.
	Locks = locks.Locks
	// A Receipt learns the result of a transaction whose caller has stopped waiting for it.
	Receipt = locks.Receipt
)

// Locks is for package rpc.
func (s *Server) Locks() Locks { return s.locks }
