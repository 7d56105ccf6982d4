package integration

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// kafkaUser returns a client of the server's Kafka listener.
func (s *served) kafkaUser(m sasl.Mechanism, opts ...kgo.Opt) *kgo.Client {
	s.t.Helper()
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(s.kafka), kgo.SASL(m), kgo.DisableClientMetrics(), kgo.RequestRetries(0), kgo.RetryTimeout(10*time.Second))...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(c.Close)
	return c
}

// startWithRoot returns a server that requires a login, and a function that runs SQL as root.
func startWithRoot(t *testing.T) (*served, func(sql string)) {
	t.Helper()
	c := testConfig(t.TempDir())
	c.Auth.RootPassword = "root"
	s := start(t, c)
	return s, func(sql string) {
		t.Helper()
		s.want(s.body(http.MethodPost, "/v1/sql", `{"sql": "`+sql+`"}`, "Authorization", basic("root", "root")), `"results"`)
	}
}

// TestUsersByKafka makes a user, gives it a right and takes that back, as kafka-configs.sh and
// kafka-acls.sh do, and signs it in wherever there is a door.
func TestUsersByKafka(t *testing.T) {
	suite.Long(t)
	s, must := startWithRoot(t)
	must("CREATE SCHEMA app; CREATE TABLE app.t (id INT PRIMARY KEY); INSERT INTO app.t VALUES (1)")
	root := s.kafkaUser(scram.Auth{User: "root", Pass: "root"}.AsSha512Mechanism())
	set := func(name, password string) {
		t.Helper()
		u := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
		u.Name, u.Mechanism, u.Iterations, u.Salt = name, 1, 8192, []byte("some random salt")
		var err error
		if u.SaltedPassword, err = pbkdf2.Key(sha256.New, password, u.Salt, 8192, sha256.Size); err != nil {
			t.Fatal(err)
		}
		q := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		q.Upsertions = append(q.Upsertions, u)
		if r, err := q.RequestWith(t.Context(), root); err != nil || r.Results[0].ErrorCode != 0 {
			t.Fatalf("set a password of %s: %+v, %v", name, r, err)
		}
	}
	const name = `Zoë, "x"=1`
	set(name, "first")
	signsIn := func(password string) bool {
		t.Helper()
		err := s.kafkaUser(scram.Auth{User: name, Pass: password}.AsSha256Mechanism()).Ping(t.Context())
		byHTTP := !strings.Contains(s.body(http.MethodGet, "/v1/auth/me", "", "Authorization", basic(name, password)), `"error"`)
		if byHTTP != (err == nil) {
			t.Errorf("the password %s: by HTTP %t, by Kafka %v", password, byHTTP, err)
		}
		return err == nil
	}
	if !signsIn("first") || signsIn("second") {
		t.Error("the first password is another one")
	}
	must(`ALTER USER \"Zoë, \"\"x\"\"=1\" PASSWORD 'second'`)
	if signsIn("first") || !signsIn("second") {
		t.Error("ALTER USER did not change the password")
	}
	set(name, "third")
	if signsIn("second") || !signsIn("third") {
		t.Error("the password was not changed back")
	}

	create, one := kmsg.NewPtrCreateACLsRequest(), kmsg.NewCreateACLsRequestCreation()
	one.ResourceType, one.ResourcePatternType, one.ResourceName = kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypeLiteral, "app.t"
	one.Principal, one.Host, one.Operation, one.PermissionType = "User:"+name, "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow
	create.Creations = append(create.Creations, one)
	remove, f := kmsg.NewPtrDeleteACLsRequest(), kmsg.NewDeleteACLsRequestFilter()
	f.ResourceType, f.ResourcePatternType, f.Principal = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny, &one.Principal
	f.Operation, f.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	remove.Filters = append(remove.Filters, f)
	zoe := s.kafkaUser(scram.Auth{User: name, Pass: "third"}.AsSha256Mechanism())
	topic := func() error {
		t.Helper()
		q := kmsg.NewPtrMetadataRequest()
		q.Topics = []kmsg.MetadataRequestTopic{{Topic: new("app.t")}}
		r, err := q.RequestWith(t.Context(), zoe)
		if err != nil {
			t.Fatal(err)
		}
		return kerr.ErrorForCode(r.Topics[0].ErrorCode)
	}
	if err := topic(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("without a grant: %v", err)
	}
	if r, err := create.RequestWith(t.Context(), root); err != nil || r.Results[0].ErrorCode != 0 || topic() != nil {
		t.Errorf("the ACL gives no right: %+v, %v, %v", r, err, topic())
	}
	if r, err := create.RequestWith(t.Context(), zoe); err != nil || !errors.Is(kerr.ErrorForCode(r.Results[0].ErrorCode), kerr.ClusterAuthorizationFailed) {
		t.Errorf("the user grants: %+v, %v", r, err)
	}
	if r, err := remove.RequestWith(t.Context(), root); err != nil || len(r.Results[0].MatchingACLs) != 1 || !errors.Is(topic(), kerr.TopicAuthorizationFailed) {
		t.Errorf("the ACL does not go: %+v, %v, %v", r, err, topic())
	}

	// to create topics, before there is one
	topics, made := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
	made.Topic, made.NumPartitions, made.ReplicationFactor = "made-by-zoe", 1, 1
	topics.Topics = append(topics.Topics, made)
	creates := func() error {
		t.Helper()
		r, err := topics.RequestWith(t.Context(), zoe)
		if err != nil {
			t.Fatal(err)
		}
		return kerr.ErrorForCode(r.Topics[0].ErrorCode)
	}
	if err := creates(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a topic made without a right: %v", err)
	}
	create.Creations[0].ResourceName, create.Creations[0].Operation = "*", kmsg.ACLOperationCreate
	if r, err := create.RequestWith(t.Context(), root); err != nil || r.Results[0].ErrorCode != 0 {
		t.Errorf("%+v, %v", r, err)
	}
	if err := creates(); err != nil {
		t.Errorf("a topic made with the right: %v", err)
	}
	if strings.Contains(s.output.String(), "SCRAM-SHA-256$") {
		t.Errorf("the log has a verifier\n%s", s.output)
	}
}

func TestIdleKafkaConnectionEndsWithItsLogin(t *testing.T) {
	s, must := startWithRoot(t)
	for name, end := range map[string]string{"ann": "ALTER USER ann NOLOGIN", "bob": "DROP USER bob"} {
		must("CREATE USER " + name + " PASSWORD 'secret'")
		var conn net.Conn
		client := s.kafkaUser(scram.Auth{User: name, Pass: "secret"}.AsSha256Mechanism(),
			kgo.Dialer(func(ctx context.Context, network, host string) (_ net.Conn, err error) {
				conn, err = new(net.Dialer).DialContext(ctx, network, host)
				return conn, err
			}))
		if _, err := client.SeedBrokers()[0].Request(t.Context(), kmsg.NewPtrMetadataRequest()); err != nil {
			t.Fatal(err)
		}
		must(end)
		_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("after %s, reading returns %v, want EOF", end, err)
		}
	}
}
