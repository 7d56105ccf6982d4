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

// patience is how long a server may take to start: a machine may be busy.
const patience = 2 * time.Minute

// Rig runs servers, each under a name. Tests that are not written in Go, or run in a browser,
// control it over HTTP:
//
//	GET  /servers/{name}                      its address
//	POST /servers/{name}/kill                 ends it at once; until it is started its connections break
//	POST /servers/{name}/start                starts it again, with the same data
//	POST /servers/{name}/cut?bytes=n&seed=s   breaks each new connection after a random number of bytes up to n, 0: none
//	/plain/{name}/...                         the server behind a proxy that lets no WebSocket through
//	/stranger/{name}/...                      the server as pages see it that it does not let in
//	POST /gateways/{name}/up                  the address of a proxy in front of the server "shared"
//	POST /gateways/{name}/down                closes its connections; it answers 502 until it is up
//	POST /gateways/{name}/mute                its open connections drop all bytes from now on
//
// A server starts when it is first connected to. Safe for concurrent use.
type Rig struct {
	URL string // where it takes these requests
	// URL with Host in place of the address. Browsers trust pages from there less, and need a rule
	// that resolves the name.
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

// Host is a name that no machine has.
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

// passPlain passes a request on as a proxy does that knows nothing of WebSockets.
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

// Serve lets h answer all requests that do not control servers: those for the pages of a browser.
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
	s := &Server{data: filepath.Join(r.dir, fmt.Sprintf("data%d", len(r.servers))), run: r.run}
	p, err := newProxy(s.address)
	if err != nil {
		return nil, err
	}
	s.proxy, s.URL = p, "http://"+p.listener.Addr().String()
	r.servers[name] = s
	return s, nil
}

func (r *Rig) run(data string) (*process.Server, error) {
	path, err := r.binary()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return process.Start(ctx, process.Options{Binary: path, Data: data, Env: []string{
		"KALAM_SERVER_CORS_ORIGINS=" + r.URL + "," + r.Elsewhere, // of the pages that Serve gives
		// it answers to other names too, and listens on loopback all the same
		"KALAM_SERVER_INSECURE=true",
	}})
}

// Close ends all servers and removes their data.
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
