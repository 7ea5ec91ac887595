package oldinstaller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/parse"
	"theseus/internal/etcd/releases"
	"theseus/internal/etcd/setting"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/kubeadm"
	"theseus/internal/ops/host/podimage"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/probe"
)

const (
	kubeadmHarm = "kubeadm join may start a member that cannot join, and kubeadm upgrade may change the image " +
		"or stop renewing etcd's certificates"
	kubeadmByHand = "set etcd.local.imageRepository and imageTag with: kubectl -n kube-system edit configmap kubeadm-config"
)

// kubeadmConfig finds the traps of a whole kubeadm cluster.
func (s *site) kubeadmConfig(ctx context.Context) ([]Trap, error) {
	byTurn := func(a, b Member) int { return a.Turn - b.Turn }
	if len(s.among) > 0 && slices.MaxFunc(s.among, byTurn).Name != s.Name {
		return nil, nil
	}
	node := kubeadm.Node{Host: s.host.Shell, Manifest: s.host.Spec.Manifest}
	if managed, err := node.Managed(ctx); err != nil || !managed {
		return nil, err
	}
	return slices.Concat(s.configuredImage(ctx, node), s.newNodes(ctx, node), s.kubeadmFlags(ctx, node)), nil
}

// kubeadmFlags finds a kubeadm that would write a manifest on which the members' etcd exits.
func (s *site) kubeadmFlags(ctx context.Context, node kubeadm.Node) []Trap {
	if s.Move != Upgraded || s.protecting {
		return nil
	}
	config, _ := node.Config(ctx) // configuredImage reports the error
	switch image := s.state.Program.Image; {
	case config.WritesRemovedFlags(image):
		return []Trap{{Kind: Kubeadm, unseen: true,
			Why: "kubeadm before 1.34 gives etcd --experimental flags, on which 3.7 exits",
			Fix: "until Kubernetes 1.34, give kubeadm upgrade and join --patches with a patch that renames them, as docs/operate/kubernetes.md shows; " +
				"--etcd-upgrade=false would stop the renewal of etcd's one-year certificates"}}
	case config.WillWriteNewerFlags(image):
		return []Trap{{Kind: Kubeadm, unseen: true,
			Why: "from 1.36 on, kubeadm gives etcd --feature-gates, on which 3.5 exits",
			Fix: "upgrade etcd to 3.6 before you run that kubeadm"}}
	}
	return nil
}

// newNodes finds what would keep a new node of the control plane from running the members' image.
func (s *site) newNodes(ctx context.Context, node kubeadm.Node) []Trap {
	if !s.moved() || s.protecting {
		return nil
	}
	local := podimage.IsBuilt(s.state.Program.Image)
	automatic, unknown := node.FromClusterAPI(ctx)
	t := Trap{Kind: Kubeadm, unseen: true,
		Fix: "use the released image from a registry as target.image, and name it in etcd.local of the KubeadmControlPlane"}
	if !s.Theseus {
		t.Fix = "name this release's image from a registry in etcd.local of the KubeadmControlPlane"
	}
	switch {
	case automatic && local:
		t.Why = "Cluster API creates these nodes, and a new one cannot pull an image that is in no registry: " +
			"a repair would stall, and a rollout would start " + s.replaced() + " again"
	case automatic:
		t.Why = "Cluster API creates these nodes, and its next rollout starts " + s.replaced() + " again " +
			"unless the KubeadmControlPlane names the members' image"
	case local:
		t.Why = "the image is in no registry, so a new control-plane node needs a copy before kubeadm join"
		t.Fix = "import it there from /var/lib/theseus-upgrade of another node"
		if unknown != nil {
			t.Why += "; if Cluster API creates the nodes, which could not be checked, use a registry"
		}
	default:
		return nil
	}
	return []Trap{t}
}

// configuredImage finds a kubeadm-config that does not name the members' image.
func (s *site) configuredImage(ctx context.Context, node kubeadm.Node) []Trap {
	same, unknown := s.allHaveImage(ctx)
	if !same {
		return []Trap{{Kind: Kubeadm, Why: "the members run different images, so " + kubeadmHarm,
			Fix: "upgrade or roll back the other members before you run either"}}
	}
	image := s.state.Program.Image
	change, err := s.kubeadmChange(ctx, node)
	t := Trap{Kind: Kubeadm, remove: func(ctx context.Context) error { return s.editKubeadm(ctx, node) }}
	switch {
	case errors.Is(err, kubeadm.ErrName):
		return []Trap{{Kind: Kubeadm, unseen: true, Why: fmt.Sprintf("%v, not %s, so %s", err, image, kubeadmHarm),
			Fix: "use the image under such a name, or give kubeadm --patches with a patch that sets it"}}
	case err != nil:
		t.Why = remote.OneLine(err) + "; unless it names the members' image, " + kubeadmHarm
		t.Fix = "make kubeadm-config agree with the image " + image + ", if it can be read by then"
		if unknown != nil || (!s.planning() && !s.protecting) {
			t = Trap{Kind: Kubeadm, Why: t.Why, Fix: "for " + image + ", " + kubeadmByHand, unseen: true}
		}
	case change == nil:
		return nil
	case unknown != nil:
		t = Trap{Kind: Kubeadm, Fix: "for " + image + ", " + kubeadmByHand,
			Why: fmt.Sprintf("etcd's image in kubeadm-config is still %s, because a member could not be examined, so %s",
				change.From, kubeadmHarm)}
	case change.From == change.To && change.Settings:
		t.Why = "etcd's extraArgs in kubeadm-config are those of another release, so kubeadm may start a member that exits"
		t.Fix = "change etcd's extraArgs in the ConfigMap kubeadm-config like the members' flags"
	default:
		t.Why = fmt.Sprintf("etcd's image in kubeadm-config is %s, so %s", change.From, kubeadmHarm)
		t.Fix = fmt.Sprintf("set etcd's image in the ConfigMap kubeadm-config to %s", change.To)
		if change.Settings {
			t.Fix += ", and change its extraArgs like the members' flags"
		}
		if !s.Theseus && s.Move == Upgraded {
			t.Fix += pinNote(change.To)
		}
	}
	return []Trap{t}
}

// pinNote continues the fix that writes an image into kubeadm-config, which kubeadm then prefers to its own choice.
func pinNote(image kubeadm.Image) string {
	etcd, err := parse.Version(image.Tag)
	if err != nil {
		return ""
	}
	note := "; kubeadm no longer updates etcd while that imageTag is set, so remove it before an upgrade to "
	if next, known := releases.MinorOf(version.V(etcd.Major, etcd.Minor+1, 0)); known {
		return note + fmt.Sprintf("Kubernetes 1.%d or later, which ships etcd %s", next.Kubernetes, next.Newest.MinorString())
	}
	return note + "a Kubernetes that ships a newer etcd"
}

// allHaveImage reports whether the other members have this one's image, or are about to get it. The
// error is that of those which are unknown.
func (s *site) allHaveImage(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, probe.TouchTimeout) // a host that is down must leave time for the rest
	defer cancel()
	errDiffers := errors.New("it has another image")
	results := wait.Collect(s.Inventory.Members, func(entry inventory.Member) error {
		has := lists.First(s.among, func(m Member) bool { return m.Name == entry.Name }).Planned
		if entry.Name == s.Name {
			return nil
		}
		var err error
		if has == (executor.Program{}) {
			err = Member{Inventory: s.Inventory, Name: entry.Name}.visit(ctx, func(other *site) error {
				has = other.state.Program
				return nil
			})
		}
		if err == nil && executor.FullImage(has.Image) != executor.FullImage(s.state.Program.Image) {
			return errDiffers
		}
		return err
	})
	if slices.Contains(results, errDiffers) {
		return false, nil
	}
	return true, errors.Join(results...)
}

func (s *site) kubeadmChange(ctx context.Context, node kubeadm.Node) (*kubeadm.Change, error) {
	config, err := node.Config(ctx)
	if err != nil {
		return nil, err
	}
	if s.Theseus || s.Move == NotMoved {
		return config.ChangeFor(s.state.Program.Image, s.Theseus)
	}
	change, err := config.ChangeForEtcd(s.state.Program.Image, s.before().Image)
	if err != nil {
		return nil, err
	}
	changes := cmp.Or(s.Settings, &setting.Translation{}).Changes
	if s.planning() {
		return config.WithSettings(change, changes)
	}
	flags := lists.Map(changes, func(c setting.Change) string { return c.Flag })
	return config.WithSettings(change, executor.ChangesTo(s.state.Settings(), flags)) // it may be on its way
}

// editKubeadm tries again while the API server is down, and after a conflict.
func (s *site) editKubeadm(ctx context.Context, node kubeadm.Node) error {
	return kubeadm.Retry(ctx, func() error {
		change, err := s.kubeadmChange(ctx, node)
		if change == nil {
			return err
		}
		return node.Apply(ctx, change)
	})
}
