package upgrade

import (
	"theseus/internal/inventory"
	"theseus/internal/runner"
)

// Types of the inventory file; docs/reference/inventory.md describes their fields.
type (
	// Inventory describes a cluster and the target of its upgrade.
	Inventory = inventory.Inventory
	// InventoryMember is one member: how it is reached and how it is run.
	InventoryMember = inventory.Member
	// TLS names a client's certificate files.
	TLS = inventory.TLS
	// Auth is a user and the file that holds its password.
	Auth = inventory.Auth
	// V2 is the section for the v2 API.
	V2 = inventory.V2
	// Program is a binary, an image or a package, and optionally its version.
	Program = inventory.Program
)

// LoadInventory reads and checks an inventory. Relative paths in it become absolute, from the
// directory of the file, and the default of State is filled in.
func LoadInventory(path string) (*Inventory, error) { return inventory.Load(path) }

// Stop is the error of a run that ended early in a known state. Its Message says what to do next.
type Stop = runner.Stop
