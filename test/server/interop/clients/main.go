// Program clients does with etcd's Go client what programs do with it, and says what came of
// it. It is written for the client of today; for an older one, the test that starts it has
// the imports changed. Where it prints "ready", it waits for a line before it goes on.
//
//	clients ENDPOINT,... PREFIX
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

type program struct {
	ctx    context.Context
	config clientv3.Config
	cli    *clientv3.Client
	prefix string
	input  *bufio.Scanner
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	p := &program{ctx: ctx, prefix: os.Args[2], input: bufio.NewScanner(os.Stdin)}
	// The client of 3.2 shuns a member at which a call timed out for up to twice this time.
	p.config = clientv3.Config{Endpoints: strings.Split(os.Args[1], ","), DialTimeout: 8 * time.Second}
	p.cli = p.must(clientv3.New(p.config))
	p.keys()
	p.locks()
	p.restarts()
	p.compacted()
	p.logins()
}

// say prints one line: what was done, and the error or the keys and values that came of it.
func (p *program) say(what string, r *clientv3.GetResponse, err error) {
	line := what + ":"
	if err != nil {
		line += " " + err.Error()
	} else if r != nil {
		for _, kv := range r.Kvs {
			line += fmt.Sprintf(" %s=%s", strings.TrimPrefix(string(kv.Key), p.prefix), kv.Value)
		}
	}
	fmt.Println(line)
}

func (p *program) must(cli *clientv3.Client, err error) *clientv3.Client {
	if err != nil {
		p.say("connect", nil, err)
		os.Exit(1)
	}
	return cli
}

// ready waits for whoever started the program, and returns what that one says.
func (p *program) ready() string {
	fmt.Println("ready")
	p.input.Scan()
	return p.input.Text()
}

func (p *program) get(key string, o ...clientv3.OpOption) {
	r, err := p.cli.Get(p.ctx, p.prefix+key, o...)
	p.say("get "+key, r, err)
}

func (p *program) keys() {
	for _, key := range []string{"a", "b", "c"} {
		_, err := p.cli.Put(p.ctx, p.prefix+key, "1")
		p.say("put "+key, nil, err)
	}
	p.get("", clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByKey, clientv3.SortDescend), clientv3.WithLimit(2))
	for range 2 {
		a := p.prefix + "a"
		r, err := p.cli.Txn(p.ctx).If(clientv3.Compare(clientv3.Value(a), "=", "1")).
			Then(clientv3.OpPut(a, "2")).Else(clientv3.OpGet(a)).Commit()
		p.say("txn", nil, err)
		if err == nil {
			fmt.Println("succeeded", r.Succeeded)
		}
	}
	r, err := p.cli.Delete(p.ctx, p.prefix+"b", clientv3.WithPrevKV())
	p.say("delete", nil, err)
	fmt.Println("deleted", r.Deleted, string(r.PrevKvs[0].Value))
	members, err := p.cli.MemberList(p.ctx)
	p.say("members", nil, err)
	for _, m := range members.Members {
		fmt.Println("a member", m.Name != "", len(m.PeerURLs), len(m.ClientURLs))
	}
}

// locks has two sessions want one lock, and one of them be elected.
func (p *program) locks() {
	var locks []*concurrency.Mutex
	var sessions []*concurrency.Session
	for range 2 {
		s, err := concurrency.NewSession(p.cli, concurrency.WithTTL(60))
		p.say("session", nil, err)
		sessions, locks = append(sessions, s), append(locks, concurrency.NewMutex(s, p.prefix+"lock"))
	}
	p.say("lock", nil, locks[0].Lock(p.ctx))
	second := make(chan error)
	go func() { second <- locks[1].Lock(p.ctx) }()
	for { // until the other one waits for it
		r, err := p.cli.Get(p.ctx, p.prefix+"lock", clientv3.WithPrefix())
		if err != nil || len(r.Kvs) == 2 {
			break
		}
	}
	select {
	case err := <-second:
		p.say("second lock beside the first", nil, err)
	default:
	}
	p.say("unlock", nil, locks[0].Unlock(p.ctx))
	p.say("second lock", nil, <-second)
	e := concurrency.NewElection(sessions[0], p.prefix+"election")
	p.say("campaign", nil, e.Campaign(p.ctx, "me"))
	leader := <-e.Observe(p.ctx)
	fmt.Println("leader", string(leader.Kvs[0].Value))
	p.say("resign", nil, e.Resign(p.ctx))
	for _, s := range sessions {
		p.say("end", nil, s.Close())
	}
}

// restarts watches, and keeps a lease alive, while the members are killed and come back. For
// each line that it reads it writes a key, again and again until that is there.
func (p *program) restarts() {
	lease, err := p.cli.Grant(p.ctx, 30)
	p.say("grant", nil, err)
	_, err = p.cli.Put(p.ctx, p.prefix+"leased", "1", clientv3.WithLease(lease.ID))
	p.say("put leased", nil, err)
	alive, err := p.cli.KeepAlive(p.ctx, lease.ID)
	p.say("keep alive", nil, err)
	<-alive
	watch := p.cli.Watch(p.ctx, p.prefix+"watched", clientv3.WithPrefix(), clientv3.WithPrevKV())
	for n := 1; ; n++ {
		line := p.ready()
		if line == "all back" {
			break
		}
		p.putOnce(fmt.Sprintf("%swatched%d", p.prefix, n), line)
		p.event(watch)
	}
	<-alive
	p.get("leased")
	_, err = p.cli.Revoke(p.ctx, lease.ID)
	p.say("revoke", nil, err)
	p.get("leased")
	for range alive {
		continue // until the client has noticed
	}
	fmt.Println("no longer alive")
}

func (p *program) putOnce(key, value string) {
	for {
		ctx, cancel := context.WithTimeout(p.ctx, 2*time.Second)
		_, err := p.cli.Txn(ctx).If(clientv3.Compare(clientv3.CreateRevision(key), "=", 0)).Then(clientv3.OpPut(key, value)).Commit()
		cancel()
		if err == nil || p.ctx.Err() != nil {
			return
		}
	}
}

func (p *program) event(watch clientv3.WatchChan) {
	r, ok := <-watch
	if err := r.Err(); err != nil || !ok {
		fmt.Println("the watch ended:", err)
		os.Exit(1)
	}
	for _, e := range r.Events {
		fmt.Printf("event %s %s=%s\n", e.Type, strings.TrimPrefix(string(e.Kv.Key), p.prefix), e.Kv.Value)
	}
}

// compacted reads and watches from revision 2 on, which is gone by now.
func (p *program) compacted() {
	p.ready()
	p.get("a", clientv3.WithRev(2))
	r, ok := <-p.cli.Watch(p.ctx, p.prefix+"a", clientv3.WithRev(2))
	p.say("watch a", nil, r.Err())
	fmt.Println("compacted", ok, r.CompactRevision > 2)
}

// logins finds authentication enabled, with a user u that may do all below the prefix.
func (p *program) logins() {
	p.ready()
	p.get("a")
	p.config.Username, p.config.Password = "u", "wrong"
	if cli, err := clientv3.New(p.config); err != nil {
		p.say("connect", nil, err)
	} else {
		_, err = cli.Get(p.ctx, p.prefix+"a")
		p.say("connect", nil, err)
	}
	p.config.Password = "p"
	p.cli = p.must(clientv3.New(p.config))
	p.get("a")
	_, err := p.cli.Put(p.ctx, "elsewhere", "1")
	p.say("put elsewhere", nil, err)
	_, err = p.cli.UserList(p.ctx)
	p.say("users", nil, err)
	p.say("end", nil, p.cli.Close())
}
