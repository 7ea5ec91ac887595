// Package browser tests the console in a real browser. Run it with `make release-check GROUP=packages`; SHOTS=DIR
// also saves screenshots of the pages in DIR.
package browser

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// patience is for machines with much else to do.
const patience = 5 * time.Minute

// evil would set a mark if it became part of a page.
const evil = `"'></textarea></pre><script>window.hacked=1</script><img src=x onerror="window.hacked=1">`

// pod is a Pod with one container, as an API server stores it.
const pod = "k8s\x00\x0a\x09\x0a\x02v1\x12\x03Pod\x12\x1b\x0a\x05\x0a\x03web\x12\x12\x12\x0c\x0a\x03web\x12\x05nginx\x52\x02n7"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start runs the program that THESEUS names until the test ends.
func start(t *testing.T, args ...string) *bufio.Reader {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Getenv("THESEUS"), args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return bufio.NewReader(out)
}

// cluster is a member with a console, on which everybody may write.
type cluster struct {
	t                 *testing.T
	endpoint, console string
}

func serve(t *testing.T) cluster {
	t.Helper()
	host := fmt.Sprintf("http://127.%d.%d.%d", 1+rand.IntN(250), 1+rand.IntN(250), 1+rand.IntN(250)) // nobody else's
	free := [2]string{host + ":2379", host + ":2380"}
	start(t, "serve", "--name", "m", "--data-dir", t.TempDir()+"/m", "--listen-client-urls", free[0], "--advertise-client-urls", free[0],
		"--listen-peer-urls", free[1], "--initial-advertise-peer-urls", free[1], "--initial-cluster", "m="+free[1])
	line, err := start(t, "console", "--endpoints", free[0], "--listen", "127.0.0.1:0", "--anyone", "write").ReadString('\n')
	must(t, err)
	c := cluster{t, free[0], strings.TrimSpace(line[strings.LastIndex(line, " "):])}
	for begun := time.Now(); ; {
		if out, err := c.ctl("put", "begun", "1"); err == nil {
			return c
		} else if time.Since(begun) > patience {
			t.Fatal(out)
		}
	}
}

func (c cluster) ctl(args ...string) (string, error) {
	out, err := exec.CommandContext(c.t.Context(), os.Getenv("THESEUS"), append([]string{"ctl", "--endpoints", c.endpoint}, args...)...).CombinedOutput()
	return string(out), err
}

func (c cluster) put(key, value string) {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), os.Getenv("THESEUS"), "ctl", "--endpoints", c.endpoint, "put", "--", key)
	cmd.Stdin = strings.NewReader(value) // an argument cannot hold a zero byte
	if out, err := cmd.CombinedOutput(); err != nil {
		c.t.Fatal(string(out))
	}
}

// open starts a browser, whose complaints about pages fail the test.
func open(t *testing.T) context.Context {
	t.Helper()
	if _, err := exec.LookPath("chromium"); err != nil {
		if os.Getenv("CI") != "" {
			t.Fatal(err)
		}
		t.Skip("chromium is not installed: this is what Debian's package of that name is for")
	}
	ctx, cancel := chromedp.NewContext(t.Context(), chromedp.WithAllocatorOptions(chromedp.Headless, chromedp.NoSandbox, chromedp.ExecPath("chromium"), chromedp.StartTimeout(patience)))
	t.Cleanup(cancel)
	ctx, cancel = context.WithTimeout(ctx, 2*patience)
	t.Cleanup(cancel)
	must(t, chromedp.Do(ctx, chromedp.Navigate("about:blank")))
	said := chromedp.Console(ctx)
	go func() {
		for m, err := range said {
			if err != nil {
				return
			}
			if !strings.Contains(m.String(), "403 (Forbidden)") { // what is refused is tried on purpose
				t.Errorf("the browser says: %s", m)
			}
		}
	}()
	return ctx
}

// wait is for an expression to become true in the page.
func wait(t *testing.T, ctx context.Context, js string) {
	t.Helper()
	for begun := time.Now(); time.Since(begun) < patience; {
		got, err := chromedp.Run(ctx, chromedp.Evaluate[bool]("!!("+js+")"))
		if err == nil && got { // an error is of a page that is on its way out
			return
		}
		time.Sleep(20 * time.Millisecond) // the page has no way to call us
	}
	text, err := chromedp.Run(ctx, chromedp.Evaluate[string]("location.href+' '+document.body.innerText"))
	t.Fatalf("%s did not come true: %s (%v)", js, text, err)
}

// press types into what a selector finds, once the page is whole and it can be seen. It holds
// no node of the browser's, which may be another one a moment later.
func press(t *testing.T, ctx context.Context, css, keys string) {
	t.Helper()
	wait(t, ctx, fmt.Sprintf(`document.readyState === "complete" && document.querySelector(%[1]q)?.checkVisibility() && (document.querySelector(%[1]q).focus(), document.activeElement.matches(%[1]q))`, css))
	must(t, chromedp.Do(ctx, chromedp.KeyEvent(keys)))
}

// faults finds what makes a page hard to use: things without a name, a page that is wider
// than the screen, text that is hard to read (WCAG 2 asks for a contrast of 4.5).
const faults = `(() => {
	const out = [], light = c => { const [r, g, b] = c.match(/[\d.]+/g).map(v => (v /= 255) <= .04045 ? v / 12.92 : ((v + .055) / 1.055) ** 2.4); return .2126 * r + .7152 * g + .0722 * b };
	const ground = e => { for (; e; e = e.parentElement) { const c = getComputedStyle(e).backgroundColor; if (!/, 0\)$/.test(c)) return c } return "rgb(255, 255, 255)" };
	if (window.hacked) out.push("a value ran as a script");
	if (document.documentElement.scrollWidth > innerWidth) out.push("wider than the screen: " + document.documentElement.scrollWidth);
	if (document.querySelectorAll("h1").length !== 1 || !document.querySelector("main")) out.push("no main part, or not one title");
	for (const e of document.querySelectorAll("a, button, select, textarea, input:not([type=hidden])"))
		if (!e.textContent.trim() && !e.labels?.length && !e.ariaLabel) out.push("nameless: " + e.outerHTML);
	for (const e of document.querySelectorAll("body *")) {
		if (![...e.childNodes].some(n => n.nodeType === 3 && n.data.trim()) || !e.checkVisibility() || e.closest("meter, progress, noscript")) continue;
		const a = light(getComputedStyle(e).color), b = light(ground(e)), ratio = (Math.max(a, b) + .05) / (Math.min(a, b) + .05);
		if (ratio < 4.5) out.push("contrast " + ratio.toFixed(1) + ": " + e.outerHTML.slice(0, 200));
	}
	return out.join("\n");
})()`

// look visits a page on a desk and on a phone, by day and by night.
func look(t *testing.T, ctx context.Context, c cluster, name, path string) {
	t.Helper()
	for _, screen := range []struct {
		name          string
		width, height int64
	}{{"desk", 1200, 760}, {"phone", 390, 800}} {
		for _, scheme := range []string{"light", "dark"} {
			must(t, chromedp.Do(ctx, chromedp.EmulateViewport(screen.width, screen.height)))
			_, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{
				{Name: "prefers-color-scheme", Value: scheme}, {Name: "prefers-reduced-motion", Value: "reduce"}}})
			must(t, err)
			must(t, chromedp.Do(ctx, chromedp.Navigate(c.console+path)))
			found, err := chromedp.Run(ctx, chromedp.Evaluate[string](faults))
			must(t, err)
			if found != "" {
				t.Errorf("%s on a %s, %s: %s", path, screen.name, scheme, found)
			}
			if dir := os.Getenv("SHOTS"); dir != "" {
				picture, err := chromedp.Run(ctx, chromedp.FullScreenshot(100))
				must(t, err)
				must(t, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%s-%s.png", name, screen.name, scheme)), picture, 0o644))
			}
		}
	}
}

// TestProblems looks at the first page while it shows certificates, a dead endpoint and a missing backup.
func TestProblems(t *testing.T) {
	if os.Getenv("THESEUS") == "" {
		t.Skip("THESEUS names no program: use `make release-check GROUP=packages`")
	}
	ctx := open(t)
	host := fmt.Sprintf("https://127.%d.%d.%d", 1+rand.IntN(250), 1+rand.IntN(250), 1+rand.IntN(250))
	client, peer := host+":2379", host+":2380"
	start(t, "serve", "--name", "m", "--data-dir", t.TempDir()+"/m", "--auto-tls", "--peer-auto-tls", "--listen-client-urls", client,
		"--advertise-client-urls", client+","+peer, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "m="+peer)
	line, err := start(t, "console", "--endpoints", client+","+host+":4001", "--insecure-skip-tls-verify", "--archive", t.TempDir(), "--listen", "127.0.0.1:0").ReadString('\n')
	must(t, err)
	c := cluster{t, client, strings.TrimSpace(line[strings.LastIndex(line, " "):])}
	must(t, chromedp.Do(ctx, chromedp.Navigate(c.console+"/")))
	wait(t, ctx, `["the archive has no backup", "peer certificate", "this is a peer port", ":4001 does not work"].every(s => document.body.innerText.includes(s))`)
	look(t, ctx, c, "problems", "/")
}

func TestConsole(t *testing.T) {
	if os.Getenv("THESEUS") == "" {
		t.Skip("THESEUS names no program: use `make release-check GROUP=packages`")
	}
	ctx := open(t)
	c := serve(t)
	c.put("app/web/1", `{"port":80,"host":"<b>one</b>"}`)
	c.put("app/web/1", `{"port":81,"host":"<b>one</b>"}`)
	c.put("app/name", "shop")
	c.put("/registry/pods/shop/web", pod)
	c.put("app/"+evil, evil)
	c.put("app/"+evil, "\xff"+evil)
	key := "?key=" + strings.NewReplacer("%", "%25", " ", "%20", `"`, "%22", "'", "%27", "<", "%3C", ">", "%3E", "=", "%3D", "/", "%2F").Replace("app/"+evil)
	for _, p := range [][2]string{
		{"cluster", "/"}, {"keys", "/keys?prefix=app/"}, {"key", "/key?key=app/web/1"}, {"history", "/key/history?key=app/web/1"}, {"evil", "/key" + key},
		{"evil-history", "/key/history" + key}, {"changes", "/watch?prefix=app/"}, {"leases", "/leases"}, {"users", "/users"},
		{"space", "/space"}, {"pod", "/key?key=/registry/pods/shop/web"}, {"upgrade", "/upgrade"}, {"confirm", "/upgrade/hold"},
	} {
		look(t, ctx, c, p[0], p[1])
	}

	// By keyboard alone: to the search, to a key, and a new value.
	must(t, chromedp.Do(ctx, chromedp.Navigate(c.console+"/"), chromedp.KeyEvent("/")))
	wait(t, ctx, `location.pathname === "/keys" && document.readyState === "complete"`)
	must(t, chromedp.Do(ctx, chromedp.KeyEvent("/")))
	wait(t, ctx, `document.activeElement.name === "prefix"`)
	// A key of chromedp is typed even where the page has prevented it; one of a keyboard is not.
	must(t, chromedp.Do(ctx, chromedp.Evaluate[chromedp.Void](`document.activeElement.select()`), chromedp.KeyEvent("app/n\r")))
	wait(t, ctx, `document.querySelector("tbody a")?.textContent === "ame"`)
	press(t, ctx, "tbody a", "\r")
	press(t, ctx, ".edit summary", "\r")
	press(t, ctx, ".edit textarea", "s\t\r")
	wait(t, ctx, `document.querySelector("[role=status]")?.textContent.includes("Saved")`)
	if out, err := c.ctl("get", "--print-value-only", "app/name"); err != nil || strings.TrimSpace(out) != "shops" && strings.TrimSpace(out) != "sshop" {
		t.Errorf("%q, %v", out, err)
	}

	// A change is seen as it happens, and is text.
	must(t, chromedp.Do(ctx, chromedp.Navigate(c.console+"/watch?prefix=app/")))
	wait(t, ctx, `document.getElementById("watching").textContent.startsWith("Watching")`)
	c.put("app/live", evil)
	wait(t, ctx, `document.querySelector("#changes a")?.textContent === "app/live" && !window.hacked`)

	// What is done to an upgrade is asked before; by keyboard, too.
	must(t, chromedp.Do(ctx, chromedp.Navigate(c.console+"/upgrade")))
	press(t, ctx, `a[href="/upgrade/hold"]`, "\r")
	wait(t, ctx, `document.querySelector("h1").textContent === "Pin the cluster version?"`)
	press(t, ctx, "form.stack button", "\r")
	wait(t, ctx, `document.querySelector("a[href='/upgrade/release']")`)
	if out, err := c.ctl("hold", "status"); err != nil || !strings.Contains(out, "has been pinned since") {
		t.Errorf("%q, %v", out, err)
	}

	revealSecret(t, ctx, c)

	// Another site's form is refused by what the browser itself says of it.
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		_, _ = fmt.Fprintf(w, `<link rel=icon href=data:,><form method=post action="%s/key/put"><input name=key value=stolen><input name=mod value=0><input name=value value=1><button>Win</button></form>`, c.console)
	}))
	defer site.Close()
	must(t, chromedp.Do(ctx, chromedp.Navigate(strings.Replace(site.URL, "127.0.0.1", "localhost", 1))))
	must(t, chromedp.Do(ctx, chromedp.Evaluate[chromedp.Void](`void document.forms[0].submit()`)))
	wait(t, ctx, `document.body.innerText.includes("another site")`)
	if out, err := c.ctl("get", "stolen"); err != nil || out != "" {
		t.Errorf("another site wrote %q, %v", out, err)
	}
}

// revealSecret opens a console that has default flags at the URL with its token.
func revealSecret(t *testing.T, ctx context.Context, c cluster) {
	t.Helper()
	const key = "/registry/secrets/shop/db"
	c.put(key, `{"apiVersion":"v1","kind":"Secret","metadata":{"name":"db"},"data":{"password":"c2VjcmV0"}}`)
	var printed struct{ URL, TokenFile string }
	output := start(t, "console", "--endpoints", c.endpoint, "--listen", "127.0.0.1:0", "-o", "json")
	must(t, json.NewDecoder(output).Decode(&printed))
	c.console = printed.URL
	tokenURL, err := os.ReadFile(printed.TokenFile)
	must(t, err)
	must(t, chromedp.Do(ctx, chromedp.Navigate(strings.TrimSpace(string(tokenURL)))))
	wait(t, ctx, `location.search === "" && document.body.innerText.includes("Members")`)
	look(t, ctx, c, "secret", "/key?key="+key)
	wait(t, ctx, `document.body.innerText.includes("password: (hidden)") && !document.body.innerHTML.includes("c2VjcmV0")`)
	press(t, ctx, `a[href*="reveal=1"]`, "\r")
	wait(t, ctx, `document.body.innerText.includes("password: c2VjcmV0")`)
}
