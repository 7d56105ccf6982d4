package deployments

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/port"
	"kalamlog.dev/kalam/test/manual/page"
)

// controlPlane is a real one without machines: etcd, the API server and the controller that makes
// the pods of a StatefulSet. The test does what the kubelets would.
type controlPlane struct {
	t       *testing.T
	dir     string
	config  string // of kubectl
	kubectl []string
	api     string // address
	client  *http.Client
	secrets map[string]map[string][]byte // by name, as they were read first
}

func newControlPlane(t *testing.T) *controlPlane {
	t.Helper()
	c := &controlPlane{t: t, dir: t.TempDir(), secrets: make(map[string]map[string][]byte)}
	etcd, peers, api := reserve(t), reserve(t), reserve(t)
	c.api, c.client = api, &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	t.Cleanup(c.client.CloseIdleConnections)
	c.file("tokens.csv", "token,admin,1,system:masters\n")
	c.config = c.file("config", `{"apiVersion": "v1", "kind": "Config", "current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
		"clusters": [{"name": "c", "cluster": {"server": "https://`+api+`", "insecure-skip-tls-verify": true}}], "users": [{"name": "u", "user": {"token": "token"}}]}`)
	c.kubectl = []string{tool(t, "kubectl"), "--kubeconfig", c.config, "--cache-dir", filepath.Join(c.dir, "cache")}
	key := c.file("sa.key", signingKey(t))
	c.serve("etcd", "--data-dir", filepath.Join(c.dir, "etcd"), "--listen-client-urls", "http://"+etcd, "--advertise-client-urls", "http://"+etcd,
		"--listen-peer-urls", "http://"+peers, "--initial-advertise-peer-urls", "http://"+peers, "--initial-cluster", "default=http://"+peers)
	_, number, err := net.SplitHostPort(api)
	if err != nil {
		t.Fatal(err)
	}
	ended := c.serve("kube-apiserver", "--etcd-servers", "http://"+etcd, "--bind-address", "127.0.0.1", "--advertise-address", "127.0.0.1", "--secure-port", number,
		"--cert-dir", filepath.Join(c.dir, "certs"), "--token-auth-file", filepath.Join(c.dir, "tokens.csv"), "--authorization-mode", "RBAC",
		"--service-account-issuer", "https://kubernetes.default.svc", "--service-account-key-file", key,
		"--service-account-signing-key-file", key, "--service-cluster-ip-range", "10.0.0.0/24", "--disable-admission-plugins", "ServiceAccount,StorageObjectInUseProtection,PersistentVolumeClaimResize",
		"--kubelet-preferred-address-types", "InternalIP", "--feature-gates", "TranslateStreamCloseWebsocketRequests=false") // as kubectl speaks to kubelet
	eventually(t, "the API server is ready", func() bool {
		select {
		case <-ended:
			t.Fatal("it has ended")
		default:
		}
		out, err := exec.CommandContext(t.Context(), c.kubectl[0], append(c.kubectl[1:], "get", "--raw", "/readyz")...).Output()
		return err == nil && string(out) == "ok"
	})
	c.serve("kube-controller-manager", "--kubeconfig", c.config, "--controllers", "statefulset-controller,job-controller,disruption-controller", "--leader-elect=false", "--secure-port", "0")
	return c
}

func reserve(t *testing.T) string {
	t.Helper()
	address, release, err := port.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	return address
}

func (c *controlPlane) file(name, text string) string {
	c.t.Helper()
	path := filepath.Join(c.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
	return path
}

// signingKey returns a key for the tokens of pods. They ask for none, but the API server wants it.
func signingKey(t *testing.T) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: raw}))
}

// serve runs a part of the control plane until the test ends. The channel is closed if it ends
// before.
func (c *controlPlane) serve(name string, args ...string) <-chan struct{} {
	c.t.Helper()
	cmd := exec.Command(tool(c.t, name), args...)
	var said strings.Builder
	cmd.Stderr = &said
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait()
	}()
	c.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-ended
		if c.t.Failed() {
			c.t.Logf("%s:\n%s", name, said.String()[max(0, said.Len()-3000):])
		}
	})
	return ended
}

func (c *controlPlane) do(args ...string) string {
	c.t.Helper()
	return run(c.t, nil, c.kubectl[0], append(slices.Clone(c.kubectl[1:]), args...)...)
}

// object is what the test needs of the metadata of any object.
type object struct {
	Name, Namespace, UID, DeletionTimestamp string
	Labels                                  map[string]string
}

// pod is what the test needs of one.
type pod struct {
	Metadata object
	Spec     struct {
		Volumes []struct {
			Name                  string
			PersistentVolumeClaim struct{ ClaimName string }
		}
		Containers []struct {
			Args []string
			Env  []struct {
				Name, Value string
				ValueFrom   struct {
					FieldRef     struct{ FieldPath string }
					SecretKeyRef struct{ Name, Key string }
				}
			}
			VolumeMounts                                []struct{ Name, MountPath string }
			ReadinessProbe, LivenessProbe, StartupProbe struct{ HTTPGet struct{ Path string } }
		}
	}
}

// call sends a request to the API server, which costs far less than kubectl. reply may be nil.
func (c *controlPlane) call(method, path, body string, reply any) {
	c.t.Helper()
	r, err := http.NewRequestWithContext(c.t.Context(), method, "https://"+c.api+"/api/v1/"+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer token")
	if r.Header.Set("Content-Type", "application/json"); method == http.MethodPatch {
		r.Header.Set("Content-Type", "application/merge-patch+json")
	}
	answer, err := c.client.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	defer answer.Body.Close()
	raw, _ := io.ReadAll(answer.Body)
	if answer.StatusCode >= 300 && answer.StatusCode != http.StatusNotFound || reply != nil && json.Unmarshal(raw, reply) != nil {
		c.t.Fatalf("%s %s: %s", method, path, raw)
	}
}

func (c *controlPlane) secret(name, key string) string {
	c.t.Helper()
	if c.secrets[name] == nil {
		var secret struct{ Data map[string][]byte }
		if err := json.Unmarshal([]byte(c.do("get", "secret", name, "--output", "json")), &secret); err != nil {
			c.t.Fatal(err)
		}
		c.secrets[name] = secret.Data
	}
	return string(c.secrets[name][key])
}

var fieldLabel = regexp.MustCompile(`^metadata\.labels\['(.+)'\]$`)

// zoneField is empty in clusters without zones, such as that of the tests.
const zoneField = "metadata.labels['topology.kubernetes.io/zone']"

// env returns the variables of a pod's container, as a kubelet sets them: each may name those before
// it.
func (c *controlPlane) env(p pod) map[string]string {
	c.t.Helper()
	env := make(map[string]string)
	for _, v := range p.Spec.Containers[0].Env {
		field, secret := v.ValueFrom.FieldRef.FieldPath, v.ValueFrom.SecretKeyRef
		value := v.Value
		for name, known := range env {
			value = strings.ReplaceAll(value, "$("+name+")", known)
		}
		switch m := fieldLabel.FindStringSubmatch(field); {
		case field == "metadata.name":
			value = p.Metadata.Name
		case field == "metadata.namespace":
			value = p.Metadata.Namespace
		case m != nil:
			value = p.Metadata.Labels[m[1]]
		case field != "":
			c.t.Errorf("%s: the test does not know %s", v.Name, field)
		case secret.Name != "":
			value = c.secret(secret.Name, secret.Key)
		}
		if value == "" && field != zoneField || strings.Contains(value, "$(") {
			c.t.Errorf("%s has the value %q", v.Name, value)
		}
		env[v.Name] = value
	}
	maps.DeleteFunc(env, func(name, _ string) bool { return !strings.HasPrefix(name, "KALAM_") })
	return env
}

// TestKubernetes runs the commands of docs/operate/deploy.md: it installs one node, grows it to three,
// and follows the runbooks. Then it makes three nodes at once.
func TestKubernetes(t *testing.T) {
	t.Parallel()
	c := newControlPlane(t)
	k := newKubelet(c)
	for _, size := range []string{"one", "three"} {
		c.do("apply", "--server-side", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "--kustomize", "kubernetes/"+size)
	}
	blocks := page.RunBy(t, "..", "docs/operate/deploy.md")
	if out := k.script(blocks[0].Text); !strings.Contains(out, "leader") {
		t.Errorf("the status of the cluster is\n%s", out)
	}
	if _, err := k.ready(1)[0].SQL(t.Context(), "CREATE TABLE kept (id BIGINT PRIMARY KEY)"); err != nil {
		t.Fatal(err)
	}
	c.do("scale", "statefulset", "kalam", "--replicas=3")
	together(t, k.ready(3))
	eventually(t, "one of three may be evicted", func() bool {
		return c.do("get", "poddisruptionbudget", "kalam", "--output", "jsonpath={.status.disruptionsAllowed}") == "1"
	})
	for _, b := range blocks[1:] {
		k.script(b.Text)
		for i, node := range k.ready(3) {
			if _, err := node.SQL(t.Context(), "SELECT id FROM kept"); err != nil {
				t.Fatalf("node %d after %q: %v", i+1, b.Heading, err)
			}
		}
	}
	sizes := c.do("get", "pvc", "data-kalam-1", "data-kalam-2", "data-kalam-3", "--output", "jsonpath={.items[*].spec.resources.requests.storage}")
	if sizes != "40Gi 40Gi 40Gi" {
		t.Errorf("the enlarged volumes request %s", sizes)
	}
	k.script("kubectl exec kalam-1 -- kalam cluster remove 3; kubectl scale statefulset kalam --replicas=2")
	together(t, k.ready(2))

	k.script(`kubectl delete -k deployments/kubernetes/one
kubectl delete pods,pvc --all # as the garbage collector and the operator do
kubectl apply -k deployments/kubernetes/three
until kubectl exec kalam-2 -- kalam version; do sleep 1; done
kubectl exec kalam-2 -- kalam cluster init`)
	together(t, k.ready(3))
}
