package backend

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// fetchBytes is the kernel's default read-ahead, beyond which it may cut one request short.
const fetchBytes = 128 << 10

// prefetch asks the kernel to read data[from:to] of a memory map. The request must begin at one of the kernel's
// pages, which can be larger than the file's.
func prefetch(data []byte, from, to int) error {
	return unix.Madvise(data[from-from%os.Getpagesize():to], unix.MADV_WILLNEED)
}

// offsetIn returns where part begins in data.
func offsetIn(data, part []byte) int {
	return int(uintptr(unsafe.Pointer(unsafe.SliceData(part))) - uintptr(unsafe.Pointer(unsafe.SliceData(data))))
}
