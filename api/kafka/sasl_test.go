package kafka

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/service/auth"
)

// closedStack is a stack whose clients have to sign in: as ann, who may consume the schema iot, or
// as bob, who may not. Their passwords are their names.
func closedStack(t testing.TB, adjust ...func(*Options)) *stack {
	t.Helper()
	k := startStack(t, func(o *Options) {
		for _, f := range adjust {
			f(o)
		}
		l, _ := o.Log.(*log.Log)
		m, _ := o.Materializer.(*materializer.Materializer)
		o.Auth = must(auth.New(auth.Options{Log: l, Materializer: m, Writer: m.Writer(l), Clock: o.Clock}))(t)
	})
	for _, name := range []string{"ann", "bob"} {
		k.write(must(ddl.Edit(k.state.Catalog()).Roles().CreateRole(&rights.Role{Name: name, CanLogin: true}).Result())(t))
		k.write(must(ddl.Edit(k.state.Catalog()).Logins().SetPassword(name, credential.Store(name)).Result())(t))
	}
	return k
}

func (k *stack) as(name, password string, opts ...kgo.Opt) *kgo.Client {
	k.t.Helper()
	return k.consumer(append(opts, kgo.SASL(plain.Auth{User: name, Pass: password}.AsMechanism()))...)
}

func TestClientsSignIn(t *testing.T) {
	t.Parallel()
	k := closedStack(t)
	sensors := k.sensors(1)
	k.createTable("hidden", "other", 1, 1, column("id", datum.BigInt))
	on := rights.Object{Schema: "iot"}
	k.write(must(ddl.Edit(k.state.Catalog()).Grant("ann", on, identity.Consume, rights.Root, 0).Result())(t))
	k.write(must(ddl.Edit(k.state.Catalog()).Grant("bob", rights.Object{Schema: "hidden"}, identity.Consume, rights.Root, 0).Result())(t))
	k.put(sensors, 1, 2)

	ann := k.as("ann", "ann", kgo.ConsumeTopics("iot.sensors"), kgo.ConsumerGroup("readers"), kgo.DisableAutoCommit())
	poll(t, ann, 2)
	if err := ann.CommitUncommittedOffsets(t.Context()); err != nil {
		t.Fatal(err)
	}
	all := must(kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), ann))(t)
	var names []string
	for i := range all.Topics {
		names = append(names, *all.Topics[i].Topic)
	}
	if !slices.Equal(names, []string{"iot.sensors", "iot.sensors.changes"}) {
		t.Errorf("ann sees %q", names)
	}

	bob := k.as("bob", "bob")
	for topic, want := range map[string]errcode.Code{
		"iot.sensors": errcode.TopicAuthorization, "no.such": errcode.TopicAuthorization, "hidden.other": errcode.None, "hidden.such": errcode.UnknownTopicOrPartition,
	} {
		if code := topicCode(t, bob, topic); code != want {
			t.Errorf("bob asks for %s: %d, want %d", topic, code, want)
		}
	}
	group := kmsg.NewPtrDescribeGroupsRequest()
	group.Groups = []string{"readers"}
	if r := must(group.RequestWith(t.Context(), bob))(t); r.Groups[0].ErrorCode != errcode.GroupAuthorization {
		t.Errorf("bob sees the group of ann: %+v", r.Groups)
	}

	k.write(must(ddl.Edit(k.state.Catalog()).Revoke("ann", on, identity.Consume, rights.Root).Result())(t))
	if code := topicCode(t, ann, "iot.sensors"); code != errcode.TopicAuthorization {
		t.Errorf("the grant was revoked and ann still sees the topic: %d", code)
	}
}

// connects counts connections.
type connects struct{ atomic.Int32 }

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (c *connects) OnBrokerConnect(kgo.BrokerMetadata, time.Duration, net.Conn, error) { c.Add(1) }

// oneBroker sends requests over one connection, and over another one when that has ended.
type oneBroker struct{ *kgo.Broker }

// Request implements kmsg.Requestor.
func (b oneBroker) Request(ctx context.Context, q kmsg.Request) (kmsg.Response, error) {
	return b.RetriableRequest(ctx, q)
}

// TestSignedOut makes sure that who was locked out for a moment has to sign in again.
func TestSignedOut(t *testing.T) {
	t.Parallel()
	k := closedStack(t)
	k.sensors(1)
	k.write(must(ddl.Edit(k.state.Catalog()).Grant("ann", rights.Object{Schema: "iot"}, identity.Consume, rights.Root, 0).Result())(t))
	count := new(connects)
	ann := oneBroker{k.as("ann", "ann", kgo.WithHooks(count)).SeedBrokers()[0]}
	if code := topicCode(t, ann, "iot.sensors"); code != errcode.None {
		t.Fatalf("ann gets %d", code)
	}
	k.write(must(ddl.Edit(k.state.Catalog()).Roles().ChangeRole(&rights.Role{Name: "ann"}, 1).Result())(t))
	if code := topicCode(t, ann, "iot.sensors"); code != errcode.TopicAuthorization {
		t.Errorf("ann may not log in and gets %d", code)
	}
	k.write(must(ddl.Edit(k.state.Catalog()).Roles().ChangeRole(&rights.Role{Name: "ann", CanLogin: true}, 1).Result())(t))
	if code := topicCode(t, ann, "iot.sensors"); code != errcode.None || count.Load() != 2 {
		t.Errorf("ann gets %d, over %d connections", code, count.Load())
	}
}

// topicCode asks a client, or one of its brokers, for a topic and returns the error in the answer.
func topicCode(t *testing.T, c kmsg.Requestor, topic string) errcode.Code {
	t.Helper()
	q := kmsg.NewPtrMetadataRequest()
	one := kmsg.NewMetadataRequestTopic()
	one.Topic = &topic
	q.Topics = append(q.Topics, one)
	return must(q.RequestWith(t.Context(), c))(t).Topics[0].ErrorCode
}

func TestWrongPasswordsAreRefused(t *testing.T) {
	t.Parallel()
	k := closedStack(t)
	for _, password := range []string{"bob", "ann "} {
		c := k.as("ann", password, kgo.RetryTimeout(time.Second), kgo.RequestRetries(0))
		if err := c.Ping(t.Context()); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("password %q: %v", password, err)
		}
	}
	if code := topicCode(t, k.consumer(), "iot.sensors"); code != errcode.TopicAuthorization {
		t.Errorf("without signing in: %d", code)
	}
}

func TestClientsSignInBySCRAM(t *testing.T) {
	t.Parallel()
	k := closedStack(t)
	k.sensors(1)
	k.write(must(ddl.Edit(k.state.Catalog()).Grant("ann", rights.Object{Schema: "iot"}, identity.Consume, rights.Root, 0).Result())(t))
	for _, password := range []string{"ann", "bob"} {
		a := scram.Auth{User: "ann", Pass: password}
		for _, m := range []sasl.Mechanism{a.AsSha256Mechanism(), a.AsSha512Mechanism()} {
			c := k.consumer(kgo.SASL(m), kgo.RetryTimeout(time.Second), kgo.RequestRetries(0))
			if err := c.Ping(t.Context()); password == "bob" {
				if !errors.Is(err, kerr.SaslAuthenticationFailed) {
					t.Errorf("%s with the password of bob: %v", m.Name(), err)
				}
			} else if code := topicCode(t, c, "iot.sensors"); err != nil || code != errcode.None {
				t.Errorf("%s: %v, %d", m.Name(), err, code)
			}
		}
	}
}

// Between the messages of SCRAM, and after a wrong one, the client is nobody.
func TestBrokenSCRAM(t *testing.T) {
	t.Parallel()
	k := closedStack(t)
	c := k.dial()
	handshake := kmsg.NewPtrSASLHandshakeRequest()
	handshake.Version, handshake.Mechanism = 1, string(credential.SCRAMSHA256)
	first := kmsg.NewPtrSASLAuthenticateRequest()
	first.Version, first.SASLAuthBytes = 2, []byte("n,,n=ann,r=abc")
	if r := exchange[*kmsg.SASLAuthenticateResponse](c, first); r.ErrorCode != errcode.IllegalSASLState {
		t.Errorf("without a handshake: %+v", r)
	}
	for _, second := range []string{"n,,n=ann,r=abc", "c=biws,r=abc,p=AAAA", "\x00ann\x00ann"} {
		if r := exchange[*kmsg.SASLHandshakeResponse](c, handshake); r.ErrorCode != errcode.None || len(r.SupportedMechanisms) != 4 {
			t.Fatalf("handshake: %+v", r)
		}
		if r := exchange[*kmsg.SASLAuthenticateResponse](c, first); r.ErrorCode != errcode.None || !strings.HasPrefix(string(r.SASLAuthBytes), "r=abc") {
			t.Fatalf("the first message: %+v", r)
		}
		list := kmsg.NewPtrListGroupsRequest()
		list.Version = 4
		if r := exchange[*kmsg.ListGroupsResponse](c, list); r.ErrorCode != errcode.GroupAuthorization {
			t.Errorf("half signed in: %+v", r)
		}
		last := kmsg.NewPtrSASLAuthenticateRequest()
		last.Version, last.SASLAuthBytes = 2, []byte(second)
		if r := exchange[*kmsg.SASLAuthenticateResponse](c, last); r.ErrorCode != errcode.SASLAuthentication || len(r.SASLAuthBytes) > 0 {
			t.Errorf("%q: %+v", second, r)
		}
		if r := exchange[*kmsg.SASLAuthenticateResponse](c, last); r.ErrorCode != errcode.IllegalSASLState {
			t.Errorf("%q a second time: %+v", second, r)
		}
	}
}

// authenticate sends one message of a mechanism, after a handshake unless mechanism is empty.
func authenticate(c *wire, mechanism, message string) *kmsg.SASLAuthenticateResponse {
	if mechanism != "" {
		handshake := kmsg.NewPtrSASLHandshakeRequest()
		handshake.Version, handshake.Mechanism = 1, mechanism
		exchange[*kmsg.SASLHandshakeResponse](c, handshake)
	}
	q := kmsg.NewPtrSASLAuthenticateRequest()
	q.Version, q.SASLAuthBytes = 2, []byte(message)
	return exchange[*kmsg.SASLAuthenticateResponse](c, q)
}

func TestOAuthBearerExchange(t *testing.T) {
	t.Parallel()
	k := closedStack(t)
	token, id, hash := credential.NewToken()
	k.write(must(ddl.Edit(k.state.Catalog()).Logins().CreateToken(&rights.Token{ID: id, Owner: "ann"}, hash).Result())(t))
	for header, want := range map[string]errcode.Code{"n,,": errcode.None, "n,a=ann,": errcode.None, "n,a=bob,": errcode.SASLAuthentication} {
		if r := authenticate(k.dial(), mechanismToken, header+"\x01auth=Bearer "+token+"\x01\x01"); r.ErrorCode != want || len(r.SASLAuthBytes) > 0 {
			t.Errorf("%s: %+v", header, r)
		}
	}
	c := k.dial()
	if r := authenticate(c, mechanismToken, "n,,\x01auth=Bearer "+token+"x\x01\x01"); r.ErrorCode != errcode.None || string(r.SASLAuthBytes) != `{"status":"invalid_token"}` {
		t.Errorf("the challenge is %+v", r)
	}
	if r := authenticate(c, "", "\x01"); r.ErrorCode != errcode.SASLAuthentication || !strings.Contains(*r.ErrorMessage, "the token is wrong") {
		t.Errorf("after the challenge: %+v", r)
	}
}

func TestAConnectionKeepsItsUser(t *testing.T) {
	t.Parallel()
	c := closedStack(t).dial()
	for range 2 {
		if r := authenticate(c, mechanismPlain, "\x00ann\x00ann"); r.ErrorCode != errcode.None {
			t.Fatalf("ann: %+v", r)
		}
	}
	if r := authenticate(c, mechanismPlain, "\x00bob\x00bob"); r.ErrorCode != errcode.SASLAuthentication {
		t.Errorf("bob: %+v", r)
	}
	c.closed()
}

// watch is a clock that the test moves.
type watch struct{ passed atomic.Int64 }

// Now implements clock.Clock.
func (w *watch) Now() time.Time { return time.UnixMicro(1_800_000_000_000_000 + w.passed.Load()) }

// TestTokensEnd: a client signs in anew before its token ends, and one that does not is cut off.
func TestTokensEnd(t *testing.T) {
	t.Parallel()
	now := new(watch)
	k := closedStack(t, func(o *Options) { o.Clock = now })
	k.sensors(1)
	k.write(must(ddl.Edit(k.state.Catalog()).Grant("ann", rights.Object{Schema: "iot"}, identity.Consume, rights.Root, 0).Result())(t))
	signIn := func(c *wire, minutes int64) int64 {
		t.Helper()
		token, id, hash := credential.NewToken()
		expires := now.Now().UnixMicro() + minutes*time.Minute.Microseconds()
		k.write(must(ddl.Edit(k.state.Catalog()).Logins().CreateToken(&rights.Token{ID: id, Owner: "ann", Expires: expires}, hash).Result())(t))
		r := authenticate(c, mechanismToken, "n,,\x01auth=Bearer "+token+"\x01\x01")
		if r.ErrorCode != errcode.None {
			t.Fatalf("%+v", r)
		}
		return r.SessionLifetimeMillis
	}
	topic := kmsg.NewPtrMetadataRequest()
	topic.Version, topic.Topics = 5, []kmsg.MetadataRequestTopic{{Topic: new("iot.sensors")}}
	c := k.dial()
	for range 3 {
		if got := signIn(c, 10); got != 10*time.Minute.Milliseconds() {
			t.Errorf("the session lasts %d ms", got)
		}
		now.passed.Add(9 * time.Minute.Microseconds())
		if r := exchange[*kmsg.MetadataResponse](c, topic); r.Topics[0].ErrorCode != errcode.None {
			t.Errorf("while the token is valid: %+v", r.Topics)
		}
	}
	now.passed.Add(time.Minute.Microseconds())
	c.request(topic)
	c.closed()

	fetch, of, partition := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	fetch.Version, fetch.MinBytes = 4, 1
	partition.PartitionMaxBytes, of.Topic = 1<<20, "iot.sensors"
	of.Partitions = append(of.Partitions, partition)
	fetch.Topics = append(fetch.Topics, of)
	// The token must expire while the fetch waits. On a busy machine a short wait can end first.
	for wait := 100 * time.Millisecond; ; wait *= 2 {
		waits := k.dial()
		signIn(waits, 10)
		fetch.MaxWaitMillis = int32(wait.Milliseconds())
		began := time.Now()
		waits.request(fetch)
		now.passed.Add(10 * time.Minute.Microseconds())
		if time.Since(began) < wait {
			waits.closed()
			return
		}
	}
}
