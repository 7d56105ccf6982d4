package policy

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kalamlog.dev/kalam/api/wire"
)

// world is ann's session on one of the two servers.
type world struct {
	*node
	token string
	past  string // a position at which the tables held their initial rows
}

// unprotected matches what may differ between the servers: positions, offsets and versions, which
// count the changes of all users, and times and random identifiers.
var unprotected = regexp.MustCompile(strings.Join([]string{
	`"(position|id|timestamp)":"[^"]*"`, `"(offset|version|current_version|first|last|took_ms)":[\d.e-]+`, `has version \d+`,
	`\d+(\.\d+)?(ns|µs|ms|s)("|\\n)`, `\d{4}-\d\d-\d\dT[\d:.]+Z`, `\d{16}`,
}, "|"))

func masked(text []byte) string { return string(unprotected.ReplaceAll(text, []byte("_"))) }

// statements runs statements as ann and returns the complete response, with sorted rows.
func (w *world) statements(sql string, socket bool) string {
	var reply sqlReply
	if text := strings.ReplaceAll(sql, "@", w.past); socket {
		reply = w.socketSQL(text)
	} else {
		reply = w.sql(w.token, text)
	}
	if reply.Error != nil && strings.Contains(sql, "@") {
		reply.Error.Position = 0 // the positions may differ in length
	}
	for _, r := range reply.Results {
		slices.SortFunc(r.Rows, func(a, b []json.RawMessage) int { return strings.Compare(fmt.Sprintf("%s", a), fmt.Sprintf("%s", b)) })
	}
	text, err := json.Marshal(reply)
	must(w.t, err)
	return masked(text)
}

// route sends a request to the row routes of a table.
func (w *world) route(method, table, rest, body string) string {
	status, reply := w.request(w.token, method, "/v1/tables/"+w.schema+"/"+table+"/rows"+rest, body)
	return fmt.Sprint(status, " ", masked(reply))
}

// poll returns the first events of a live query, sorted. A nonzero newest sets last_rows, which
// limits the number of rows.
func (w *world) poll(sql string, newest int) string {
	status, body := w.request(w.token, http.MethodPost, "/v1/subscribe", w.body(sql, map[string]any{"poll": 0, "last_rows": newest}))
	var reply struct{ Events []wire.LiveEvent }
	if must(w.t, json.Unmarshal(body, &reply)); status != http.StatusOK {
		return masked(body)
	}
	var events []string
	for _, e := range reply.Events {
		events = append(events, e.Event+" "+masked(e.Data))
	}
	slices.Sort(events)
	return strings.Join(events, "\n")
}

var keyOfEvent = regexp.MustCompile(`"id":\d+`)

// follow opens a live query. The returned function reads events up to the first one that matches a
// pattern, and returns them sorted by key and then by arrival.
func (w *world) follow(sql string, options map[string]any) (finish func(last string) string) {
	ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Minute)
	response := w.send(ctx, w.token, http.MethodPost, "/v1/subscribe", w.body(sql, options))
	lines := bufio.NewScanner(response.Body)
	var events []string
	readUntil := func(last string) {
		pattern := regexp.MustCompile(last)
		for event := ""; lines.Scan(); {
			if name, ok := strings.CutPrefix(lines.Text(), "event: "); ok {
				event = name
			} else if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok && event != "progress" {
				events = append(events, event+" "+masked([]byte(data)))
				if pattern.MatchString(events[len(events)-1]) {
					return
				}
			}
		}
		w.t.Fatalf("%s: %s, ends with %v after %q", sql, response.Status, lines.Err(), events)
	}
	if options["from"] == nil {
		readUntil("^ready ")
	}
	return func(last string) string {
		defer cancel()
		defer response.Body.Close()
		readUntil(last)
		return inOrderOfKeys(events)
	}
}

func inOrderOfKeys(events []string) string {
	slices.SortStableFunc(events, func(a, b string) int { return strings.Compare(keyOfEvent.FindString(a), keyOfEvent.FindString(b)) })
	return strings.Join(events, "\n")
}

func (w *world) kafka(options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(w.KafkaAddr().String()), kgo.SASL(plain.Auth{User: "token", Pass: w.token}.AsMechanism()),
		kgo.MaxVersions(kversion.V2_8_0()), kgo.DisableIdempotentWrite(), kgo.DisableClientMetrics(), kgo.ProducerLinger(0))...)
	must(w.t, err)
	return c
}

// produce writes a record to the topic of docs. Without a value it is a tombstone.
func (w *world) produce(key, value string) string {
	c := w.kafka()
	defer c.Close()
	r := &kgo.Record{Topic: w.schema + ".docs", Key: []byte(key)}
	if value != "" {
		r.Value = []byte(value)
	}
	return fmt.Sprint(c.ProduceSync(w.t.Context(), r).FirstErr())
}

// fetch reads the first partition of the topic of a table.
func (w *world) fetch(table string) string {
	c := w.kafka()
	defer c.Close()
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.PartitionMaxBytes = 1 << 20
	request := kmsg.NewPtrFetchRequest()
	request.Topics = []kmsg.FetchRequestTopic{{Topic: w.schema + "." + table, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	response, err := request.RequestWith(w.t.Context(), c.SeedBrokers()[0])
	must(w.t, err)
	p := response.Topics[0].Partitions[0]
	return fmt.Sprintf("%d %q", p.ErrorCode, p.RecordBatches)
}
