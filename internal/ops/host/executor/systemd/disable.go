package systemd

import (
	"context"
	"fmt"
)

// disabledName marks a unit that Disable has disabled. One that the operator has disabled stays so.
const disabledName = "theseus-removed"

// Disable implements executor.Disabler. A static or generated unit cannot be disabled, and stays as it is.
func (x *systemd) Disable(ctx context.Context) error {
	const script = `[ "$(systemctl is-enabled -- "$1")" = enabled ] || exit 0
make_dirs "${2%/*}" && : >"$2" && flush "${2%/*}" && systemctl disable --quiet -- "$1" || exit
flush /etc/systemd/system /etc/systemd/system/*/ && ! systemctl is-enabled --quiet -- "$1"`
	if _, err := x.Script(ctx, script, x.unit, x.file(disabledName)); err != nil {
		return fmt.Errorf("disable %s: %w", x.unit, err)
	}
	return nil
}

// enableAgain undoes Disable.
func (x *systemd) enableAgain(ctx context.Context) error {
	const script = `[ -e "$2" ] || exit 0
systemctl enable --quiet -- "$1" && flush /etc/systemd/system /etc/systemd/system/*/ && rm -f -- "$2"`
	if _, err := x.Script(ctx, script, x.unit, x.file(disabledName)); err != nil {
		return fmt.Errorf("enable %s: %w", x.unit, err)
	}
	return nil
}
