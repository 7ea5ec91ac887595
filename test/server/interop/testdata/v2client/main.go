// This program uses etcd's v2 Go client against the endpoint in its argument, and prints what it
// sees. TestV2Clients builds it in the module of etcd 3.5.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"go.etcd.io/etcd/client/v2"
)

func show(r *client.Response, err error) {
	if e, ok := err.(client.Error); ok {
		fmt.Println("error", e.Code)
		return
	}
	check(err)
	fmt.Printf("%s %q %d\n", r.Action, r.Node.Value, len(r.Node.Nodes))
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	c, err := client.New(client.Config{Endpoints: os.Args[1:], Username: "root", Password: "secret"})
	check(err)
	check(c.Sync(ctx))
	leader, err := client.NewMembersAPI(c).Leader(ctx)
	check(err)
	fmt.Println("leader", leader.Name)

	keys := client.NewKeysAPI(c)
	first, err := keys.Create(ctx, "/go/a", "1")
	show(first, err)
	show(keys.Create(ctx, "/go/a", "2"))
	show(keys.Set(ctx, "/go/a", "2", &client.SetOptions{PrevIndex: first.Index}))
	show(keys.CreateInOrder(ctx, "/go/queue", "job", nil))
	show(keys.Get(ctx, "/go", &client.GetOptions{Recursive: true, Sort: true, Quorum: true}))
	show(keys.Set(ctx, "/go/a", "", &client.SetOptions{Refresh: true, TTL: time.Second, PrevExist: client.PrevExist}))
	watcher := keys.Watcher("/go", &client.WatcherOptions{AfterIndex: first.Index, Recursive: true})
	for range 3 {
		show(watcher.Next(ctx))
	}

	check(client.NewAuthUserAPI(c).AddUser(ctx, "root", "secret"))
	check(client.NewAuthAPI(c).Enable(ctx))
	guest, err := client.NewAuthRoleAPI(c).RevokeRoleKV(ctx, "guest", []string{"/*"}, client.WritePermission)
	check(err)
	fmt.Println("guest", guest.Permissions.KV)
	users, err := client.NewAuthUserAPI(c).ListUsers(ctx)
	check(err)
	fmt.Println("users", users)
	show(keys.Delete(ctx, "/go", &client.DeleteOptions{Recursive: true}))
}
