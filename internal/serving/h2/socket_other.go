//go:build !unix

package h2

const canTry = false

func (c *conn) attempt(uintptr) bool { return true }

func (b *inbuf) take(uintptr) bool { return true }
