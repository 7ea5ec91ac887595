// Package status tests what theseus top, theseus explain and the console say about real clusters
// with broken URLs, expired certificates, old backups or no quorum.
package status
