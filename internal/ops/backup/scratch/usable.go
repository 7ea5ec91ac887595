package scratch

// Usable returns the free bytes on the disk of dir, less the reserve. The result may be negative.
func Usable(dir string) (int64, error) {
	free, err := freeBytes(dir)
	return free - marginBytes, err
}
