package linktest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"kalamlog.dev/kalam/test/process"
)

// patience is the timeout for starting a server. It allows for a busy machine.
const patience = 2 * time.Minute

// Rig runs servers, each under a name. Tests that are not written in Go, or run in a browser,
// control it over HTTP:
//
//	GET  /servers/{name}                      returns its address
//	POST /servers/{name}/kill                 kills it; connections fail until it is started
//	POST /servers/{name}/start                restarts it with the same data
//	POST /servers/{name}/cut?bytes=n&seed=s   resets each new connection after a random number of
//	                                          bytes up to n; 0 disables this
//	/plain/{name}/...                         the server behind a proxy without WebSocket support
//	/stranger/{name}/...                      the server as seen from a disallowed origin
//	POST /gateways/{name}/up                  returns the address of a proxy for the server "shared"
//	POST /gateways/{name}/down                closes its connections; returns 502 until it is up
//	POST /gateways/{name}/mute                its open connections drop all bytes from now on
//
// A server starts on its first connection. If its name contains "session", users can sign up for the
// role member, and root has the password "secret". Safe for concurrent use.
type Rig struct {
	URL string // base URL of the control requests
	// Elsewhere is URL with Host in place of the IP address. Browsers treat this origin as less
	// trustworthy, and need a resolver rule for the name.
	Elsewhere string

	dir    string
	http   *http.Server
	served chan struct{}
	binary func() (string, error)

	mu       sync.Mutex
	servers  map[string]*Server
	gateways map[string]*proxy
	page     http.Handler
}

// Host is a reserved host name that does not resolve.
const Host = "kalam.test"

// New returns a Rig without servers. The caller closes it.
func New() (*Rig, error) {
	dir, err := os.MkdirTemp("", "linktest")
	if err != nil {
		return nil, err
	}
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	address := l.Addr().String()
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, errors.Join(err, l.Close(), os.RemoveAll(dir))
	}
	r := &Rig{
		URL: "http://" + address, Elsewhere: "http://" + net.JoinHostPort(Host, port), dir: dir, served: make(chan struct{}), servers: make(map[string]*Server), page: http.NotFoundHandler(),
		gateways: make(map[string]*proxy),
	}
	r.binary = sync.OnceValues(func() (string, error) { return binary(context.Background(), dir) })
	r.http = &http.Server{Handler: r.handler(), ReadHeaderTimeout: patience}
	go func() {
		defer close(r.served)
		_ = r.http.Serve(l) // until Close
	}()
	return r, nil
}

func (r *Rig) handler() http.Handler {
	mux := http.NewServeMux()
	steer := func(pattern string, do func(s *Server, q *http.Request) error) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, q *http.Request) {
			s, err := r.Server(q.PathValue("name"))
			if err == nil {
				err = do(s, q)
			}
			if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			fmt.Fprint(w, s.URL)
		})
	}
	steer("GET /servers/{name}", func(*Server, *http.Request) error { return nil })
	steer("POST /servers/{name}/kill", func(s *Server, _ *http.Request) error {
		s.Kill()
		return nil
	})
	steer("POST /servers/{name}/start", func(s *Server, _ *http.Request) error { return s.Start() })
	steer("POST /servers/{name}/cut", func(s *Server, q *http.Request) error {
		bytes, err1 := strconv.ParseInt(q.FormValue("bytes"), 10, 64)
		seed, err2 := strconv.ParseUint(q.FormValue("seed"), 10, 64)
		s.Cut(bytes, seed)
		return errors.Join(err1, err2)
	})
	mux.HandleFunc("/plain/{name}/", r.passPlain)
	mux.HandleFunc("/stranger/{name}/", func(w http.ResponseWriter, q *http.Request) {
		q.Header.Set("Origin", "http://stranger.test")
		q.URL.Path = "/plain" + strings.TrimPrefix(q.URL.Path, "/stranger")
		r.passPlain(w, q)
	})
	mux.HandleFunc("POST /gateways/{name}/{state}", r.steerGateway)
	mux.HandleFunc("/", func(w http.ResponseWriter, q *http.Request) {
		r.mu.Lock()
		page := r.page
		r.mu.Unlock()
		page.ServeHTTP(w, q)
	})
	return mux
}

// passPlain forwards a request like a proxy without WebSocket support.
func (r *Rig) passPlain(w http.ResponseWriter, q *http.Request) {
	s, err := r.Server(q.PathValue("name"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	target, err := url.Parse(s.URL)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	q.Header.Del("Upgrade")
	http.StripPrefix("/plain/"+q.PathValue("name"), httputil.NewSingleHostReverseProxy(target)).ServeHTTP(w, q)
}

// Serve sets the handler for all requests other than control requests, that is, for browser pages.
func (r *Rig) Serve(h http.Handler) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.page = h
}

// Server returns the server called name.
func (r *Rig) Server(name string) (*Server, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.servers[name]; s != nil {
		return s, nil
	}
	s := &Server{data: filepath.Join(r.dir, fmt.Sprintf("data%d", len(r.servers))), run: func(data string) (*process.Server, error) { return r.run(name, data) }}
	p, err := newProxy(s.address)
	if err != nil {
		return nil, err
	}
	s.proxy, s.URL = p, "http://"+p.listener.Addr().String()
	r.servers[name] = s
	return s, nil
}

func (r *Rig) run(name, data string) (*process.Server, error) {
	path, err := r.binary()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	env := []string{
		"KALAM_SERVER_CORS_ORIGINS=" + r.URL + "," + r.Elsewhere, // origins of the test pages
		// Accept other host names. The server still listens only on loopback.
		"KALAM_SERVER_INSECURE=true",
	}
	if strings.Contains(strings.ToLower(name), "session") {
		env = append(env, "KALAM_AUTH_ROOT_PASSWORD=secret", "KALAM_SESSIONS_SIGNUP_ROLE=member", "KALAM_SESSIONS_TOKEN_LIFETIME=20s",
			"KALAM_SESSIONS_ADDRESS_SIGNUPS=0", "KALAM_SESSIONS_ADDRESS_SIGNINS=0")
	}
	return process.Start(ctx, process.Options{Binary: path, Data: data, Env: env})
}

// Close stops all servers and removes their data.
func (r *Rig) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.servers {
		s.Kill()
		s.proxy.close()
	}
	for _, p := range r.gateways {
		p.close()
	}
	err := r.http.Close()
	<-r.served
	return errors.Join(err, os.RemoveAll(r.dir))
}
