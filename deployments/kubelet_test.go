package deployments

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coder/websocket"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/test/process"
)

const pods = "namespaces/default/pods"

// kubelet runs the pods of a controlPlane as processes. It acts only within script and ready.
type kubelet struct {
	*controlPlane
	net        *network
	work       string                 // where scripts run
	containers map[string]*podProcess // by the name of the pod
	envs       sync.Map               // of "kubectl exec", by the name of the pod
}

// podProcess is the process of a pod.
type podProcess struct {
	pod    pod
	stop   context.CancelFunc
	done   chan struct{} // closed when the server is ready, the job is finished, or either has failed
	server *process.Server
	err    error
	told   bool // the API server knows the outcome
}

func newKubelet(c *controlPlane) *kubelet {
	c.t.Helper()
	k := &kubelet{controlPlane: c, net: newNetwork(c.t), work: c.t.TempDir(), containers: map[string]*podProcess{}}
	k.net.files["/etc/kalam/certs"] = filepath.Join(k.work, "certs")
	here, err := filepath.Abs(".")
	if err == nil {
		err = os.Symlink(here, filepath.Join(k.work, "deployments"))
	}
	if err != nil {
		c.t.Fatal(err)
	}
	server := httptest.NewTLSServer(http.HandlerFunc(k.exec))
	c.t.Cleanup(func() {
		server.Close()
		for _, one := range k.containers {
			one.kill()
		}
	})
	address := server.Listener.Addr().(*net.TCPAddr)
	c.call(http.MethodPost, "nodes", fmt.Sprintf(`{"metadata": {"name": "machine"}, "status": {"addresses": [{"type": "InternalIP", "address": %q}],
		"daemonEndpoints": {"kubeletEndpoint": {"Port": %d}}}}`, address.IP, address.Port), nil)
	return k
}

func (c *podProcess) kill() {
	c.stop()
	if <-c.done; c.server != nil {
		c.server.Kill()
	}
}

func hostOf(pod string) string { return pod + ".kalam-nodes.default.svc" }

// reconcile ends deleted pods, starts new ones, and reports what has become of the others.
func (k *kubelet) reconcile() {
	k.t.Helper()
	var list struct{ Items []pod }
	k.call(http.MethodGet, pods, "", &list)
	for name, c := range k.containers {
		if !slices.ContainsFunc(list.Items, func(p pod) bool { return p.Metadata.UID == c.pod.Metadata.UID && p.Metadata.DeletionTimestamp == "" }) {
			c.kill()
			delete(k.containers, name)
		}
	}
	for _, p := range list.Items {
		switch c := k.containers[p.Metadata.Name]; {
		case p.Metadata.DeletionTimestamp != "":
			k.call(http.MethodDelete, pods+"/"+p.Metadata.Name+"?gracePeriodSeconds=0", "", nil)
		case c == nil:
			k.start(p, true)
		case !c.told && isClosed(c.done):
			k.report(c)
		}
	}
}

func isClosed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// volumes returns a folder for each claim of p, by its path in the container. A claim that is
// created again gets an empty one. ok is false while a claim is missing.
func (k *kubelet) volumes(p pod) (dirs map[string]string, ok bool) {
	dirs = map[string]string{}
	for _, v := range p.Spec.Volumes {
		for _, mount := range p.Spec.Containers[0].VolumeMounts {
			if mount.Name != v.Name || v.PersistentVolumeClaim.ClaimName == "" {
				continue
			}
			var claim struct{ Metadata object }
			path := "namespaces/default/persistentvolumeclaims/" + v.PersistentVolumeClaim.ClaimName
			if k.call(http.MethodGet, path, "", &claim); claim.Metadata.UID == "" {
				return nil, false
			}
			k.call(http.MethodPatch, path+"/status", `{"status": {"phase": "Bound"}}`, nil)
			dirs[mount.MountPath] = filepath.Join(k.work, claim.Metadata.UID)
		}
	}
	return dirs, true
}

func (k *kubelet) start(p pod, bind bool) {
	k.t.Helper()
	dirs, ok := k.volumes(p)
	if !ok {
		return
	}
	name, env := p.Metadata.Name, k.env(p)
	data := dirs[imageEnv(k.t)["KALAM_SERVER_DATA"]]
	o := k.net.options(hostOf(name), data, env)
	url := "http://" + o.HTTP
	if env["KALAM_URL"] != "" { // of the service
		url = strings.Replace(env["KALAM_URL"], "kalam", k.net.host(hostOf("kalam-1")), 1)
	}
	vars := append(slices.Clone(o.Env), "KALAM_SERVER_DATA="+data, "KALAM_URL="+url)
	k.envs.Store(name, vars)
	ctx, stop := context.WithCancel(k.t.Context())
	c := &podProcess{pod: p, stop: stop, done: make(chan struct{})}
	k.containers[name] = c
	go func() {
		defer close(c.done)
		if args := p.Spec.Containers[0].Args; len(args) > 0 {
			c.err = k.job(ctx, args, vars, dirs)
		} else {
			c.server, c.err = signedIn(process.Start(ctx, o))
		}
	}()
	if bind {
		k.call(http.MethodPost, pods+"/"+name+"/binding", `{"metadata": {"name": "`+name+`"}, "target": {"kind": "Node", "name": "machine"}}`, nil)
		k.call(http.MethodPatch, pods+"/"+name+"/status", `{"status": {"phase": "Running"}}`, nil)
	}
}

func (k *kubelet) job(ctx context.Context, args, env []string, dirs map[string]string) error {
	cmd := exec.CommandContext(ctx, k.net.binary)
	for _, arg := range args {
		for path, dir := range dirs {
			arg = strings.Replace(arg, path, dir, 1)
		}
		cmd.Args = append(cmd.Args, arg)
	}
	cmd.Env = env
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// report tells the API server of a container that is done. A server that has failed is restarted.
func (k *kubelet) report(c *podProcess) {
	k.t.Helper()
	name, probes, status := c.pod.Metadata.Name, c.pod.Spec.Containers[0], `{"phase": "Succeeded"}`
	switch {
	case c.err != nil && !strings.Contains(c.err.Error(), "kalam cluster replace"):
		k.t.Fatalf("%s: %v", name, c.err)
	case c.err != nil:
		k.start(c.pod, false)
		return
	case c.server != nil:
		for _, path := range []string{probes.StartupProbe.HTTPGet.Path, probes.LivenessProbe.HTTPGet.Path, probes.ReadinessProbe.HTTPGet.Path} {
			eventually(k.t, name+" answers "+path, func() bool { return strings.Contains(fetch(k.t, c.server.URL+path), `"ok"`) })
		}
		status = `{"conditions": [{"type": "Ready", "status": "True"}]}`
	}
	c.told = true
	k.call(http.MethodPatch, pods+"/"+name+"/status", `{"status": `+status+`}`, nil)
}

// ready waits until exactly n servers run, which are ready and vote. It returns them in order.
func (k *kubelet) ready(n int) (nodes []*process.Server) {
	k.t.Helper()
	eventually(k.t, fmt.Sprintf("%d nodes are ready", n), func() bool {
		k.reconcile()
		nodes = nil
		for _, name := range slices.Sorted(maps.Keys(k.containers)) {
			if c := k.containers[name]; c.told && c.server != nil {
				nodes = append(nodes, c.server)
			}
		}
		var status wire.ClusterStatus
		return len(nodes) == n && nodes[0].Call(k.t.Context(), http.MethodGet, "/v1/cluster", "", nil, nil, &status) == nil &&
			len(status.Nodes) == n && !slices.ContainsFunc(status.Nodes, func(n wire.ClusterNode) bool { return n.Role != "leader" && n.Role != "follower" })
	})
	return nodes
}

// script runs commands of a page in a folder that has those files of the repository that they name.
// The certificates are for the addresses that the pods have here, too.
func (k *kubelet) script(commands string) string {
	k.t.Helper()
	var hosts []string
	for i := range 3 {
		hosts = append(hosts, k.net.host(hostOf(fmt.Sprint("kalam-", i+1))))
	}
	commands = strings.ReplaceAll(commands, hostOf("kalam-1"), hosts[0])
	ctx, cancel := context.WithTimeout(k.t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", fmt.Sprintf(`set -euo pipefail
kubectl() { %s "$@"; }
kalam() {
	[ "$1 $2" != "cert node" ] || set -- "$@" %s
	%s "$@"
}
%s`, strings.Join(k.kubectl, " "), strings.Join(hosts, " "), k.net.binary, commands))
	cmd.Dir, cmd.WaitDelay = k.work, time.Second
	var out []byte
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		out, err = cmd.CombinedOutput()
	}()
	for !isClosed(done) {
		k.reconcile()
		time.Sleep(100 * time.Millisecond)
	}
	if err != nil {
		k.t.Fatalf("%s: %v\n%s", commands, err, out)
	}
	return string(out)
}

// Channels of a command in a container, the first byte of each message: see the protocol
// v5.channel.k8s.io in k8s.io/apimachinery/pkg/util/remotecommand.
const (
	channelOutput = 1
	channelErrors = 2
	channelStatus = 3
)

// exec answers "kubectl exec", at /exec/NAMESPACE/POD/CONTAINER.
func (k *kubelet) exec(w http.ResponseWriter, r *http.Request) {
	conn, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{"v5.channel.k8s.io"}, InsecureSkipVerify: true})
	if err != nil {
		return // it has answered
	}
	defer conn.CloseNow()
	say := func(channel byte, text string) {
		if err := conn.Write(r.Context(), websocket.MessageBinary, append([]byte{channel}, text...)); err != nil {
			k.t.Errorf("kubectl exec: %v", err)
		}
	}
	cmd := exec.CommandContext(r.Context(), k.net.binary, r.URL.Query()["command"][1:]...)
	env, _ := k.envs.Load(strings.Split(r.URL.Path, "/")[3])
	cmd.Env = env.([]string)
	var out, errs strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &errs
	status := `{"status": "Success"}`
	if err := cmd.Run(); err != nil {
		status = `{"status": "Failure", "message": "the command failed"}`
	}
	say(channelOutput, out.String())
	say(channelErrors, errs.String())
	say(channelStatus, status)
	_ = conn.Close(websocket.StatusNormalClosure, "") // kubectl may have gone
}
