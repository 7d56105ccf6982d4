package integration

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kalamlog.dev/kalam/internal/security/identity"
)

// apiKeys has an entry for each key of Kafka's protocol: a caller needs one of these rights.
func apiKeys() map[string]identity.Access {
	const public, consume, produce, watch = identity.Public, identity.Consume, identity.Insert | identity.Produce, identity.Monitor
	return map[string]identity.Access{
		"saslHandshake": public, "apiVersions": public, "saslAuthenticate": public,
		"produce": produce, "metadata": consume | produce | identity.Create,
		"fetch": consume, "listOffsets": consume, "offsetForLeaderEpoch": consume,
		"offsetCommit": consume, "offsetFetch": consume, "findCoordinator": consume | produce, "joinGroup": consume, "heartbeat": consume,
		"leaveGroup": consume, "syncGroup": consume, "deleteGroups": consume, "describeGroups": consume | watch, "listGroups": consume | watch,
		"offsetDelete": consume, "consumerGroupHeartbeat": consume, "consumerGroupDescribe": consume | watch,
		"describeCluster": consume | produce | identity.Create | watch, "describeQuorum": watch, "describeLogDirs": consume | produce | watch,
		"describeProducers": consume, "describeTransactions": produce | watch, "listTransactions": produce | watch,
		"createTopics": identity.Create, "deleteTopics": identity.Own, "deleteRecords": identity.Own, "createPartitions": identity.Own,
		"describeConfigs": consume | produce | identity.Own, "alterConfigs": identity.Own, "incrementalAlterConfigs": identity.Own,
		"electLeaders": identity.Admin, "listPartitionReassignments": consume | produce | identity.Own, "initProducerID": produce,
		"addPartitionsToTxn": produce, "addOffsetsToTxn": consume, "endTxn": produce, "txnOffsetCommit": consume,
		"listConfigResources": consume | produce | identity.Own,
		"describeACLs":        identity.Connect, "createACLs": identity.Own, "deleteACLs": identity.Own,
		"alterClientQuotas":    identity.Admin,
		"describeClientQuotas": watch, "describeUserSCRAMCredentials": watch, "alterUserSCRAMCredentials": identity.Admin, // that of somebody else
	}
}

// broker returns a connection of an actor's to the server's Kafka listener.
func (m *matrix) broker(actor string) *kgo.Broker {
	m.t.Helper()
	options := []kgo.Opt{kgo.SeedBrokers(m.kafka), kgo.DisableClientMetrics()}
	if actor != "anonymous" {
		options = append(options, kgo.SASL(plain.Auth{User: actor, Pass: actor}.AsMechanism()))
	}
	c, err := kgo.NewClient(options...)
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(c.Close)
	return c.SeedBrokers()[0]
}

// fetch returns the records of a topic as they are sent to an actor.
func (m *matrix) fetch(actor, topic string) string {
	m.t.Helper()
	q, of := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopic()
	of.Topic = topic
	for i := range 16 { // more than there are
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.PartitionMaxBytes = int32(i), 1<<20
		of.Partitions = append(of.Partitions, p)
	}
	q.Topics = append(q.Topics, of)
	reply, err := m.broker(actor).Request(m.t.Context(), q)
	if err != nil {
		m.t.Fatal(err)
	}
	var all strings.Builder
	for _, topic := range reply.(*kmsg.FetchResponse).Topics {
		for i := range topic.Partitions {
			all.Write(topic.Partitions[i].RecordBatches)
		}
	}
	return all.String()
}

func (m *matrix) testAPIKeys() {
	requests := map[string]int16{}
	for key := range int16(kmsg.MaxKey) + 1 {
		requests[strings.ToLower(kmsg.NameForKey(key))] = key
	}
	brokers := map[string]*kgo.Broker{}
	for actor := range actors() {
		brokers[actor] = m.broker(actor)
	}
	names := inSource(m.t, "api/kafka", `r\.add\("(\w+)"`)
	if len(names) < 19 {
		m.t.Fatalf("these are not all: %q", names)
	}
	for _, name := range names {
		for entry := range apiKeys() {
			if strings.EqualFold(entry, name) {
				name = entry
			}
		}
		access, known := apiKeys()[name]
		key, spoken := requests[strings.ToLower(name)]
		if !known || !spoken {
			m.t.Errorf("the matrix has no entry for Kafka's API key %s: say which right it takes", name)
			continue
		}
		checkDoors(m.t, keyDoors(), name, access)
		if access == identity.Public {
			continue // clients need these to sign in
		}
		for actor, has := range actors() {
			q := kmsg.RequestForKey(key)
			nameAll(reflect.ValueOf(q).Elem())
			if produce, ok := q.(*kmsg.ProduceRequest); ok {
				produce.Acks = -1 // else nothing is answered
			}
			reply, err := brokers[actor].Request(m.t.Context(), q)
			if err != nil {
				m.t.Fatalf("%s asks for %s: %v", actor, name, err)
			}
			if may := access&has != 0; may == isDenied(reflect.ValueOf(reply).Elem()) {
				m.t.Errorf("%s (may: %t) asks for %s: %+v", actor, may, name, reply)
			}
		}
	}
}

// nameAll gives each list in a request an element, and the name app.t to whatever has a name.
func nameAll(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.Type().Elem().Kind() == reflect.String {
			v.Set(reflect.ValueOf(new("app.t")))
		}
	case reflect.String:
		v.SetString("app.t")
	case reflect.Slice:
		if v.Type().Elem().Kind() != reflect.Uint8 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			nameAll(v.Index(0))
		}
	case reflect.Struct:
		for _, f := range v.Fields() {
			if f.CanSet() {
				nameAll(f)
			}
		}
	default:
	}
}

// isDenied reports whether a response says anywhere that the caller may not do this.
func isDenied(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			if isDenied(v.Index(i)) {
				return true
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			code := v.Type().Field(i).Name == "ErrorCode"
			if code && strings.Contains(fmt.Sprint(kerr.ErrorForCode(int16(v.Field(i).Int()))), "AUTHORIZATION_FAILED") || isDenied(v.Field(i)) {
				return true
			}
		}
	default:
	}
	return false
}
