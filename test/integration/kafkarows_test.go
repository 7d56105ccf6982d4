package integration

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// TestRowsByKafkaUsers writes rows by Kafka on behalf of a user, whose rights and row policies count as
// they do over HTTP.
func TestRowsByKafkaUsers(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Auth.RootPassword = "root"
	s := start(t, c)
	sql := func(sql, want string) {
		t.Helper()
		if got := s.body(http.MethodPost, "/v1/sql", `{"sql": "`+strings.Join(strings.Fields(sql), " ")+`"}`, "Authorization", basic("root", "root")); !strings.Contains(got, want) {
			t.Errorf("%s gives %s, want %s", sql, got, want)
		}
	}
	sql(`CREATE SCHEMA app; CREATE TABLE app.notes (id BIGINT PRIMARY KEY, author TEXT DEFAULT current_user_id());
		CREATE TABLE app.mine (id BIGINT PRIMARY KEY, note TEXT) WITH (type = 'user');
		INSERT INTO app.notes VALUES (5, 'bob'); CREATE USER ann PASSWORD 'ann'; GRANT INSERT, UPDATE ON app.notes TO ann; GRANT PRODUCE ON app.mine TO ann;
		CREATE POLICY own ON app.notes USING (author = current_user_id())`, `"results"`)
	write := func(topic, key, value string) error {
		t.Helper()
		r := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}
		if value == "" {
			r.Value = nil
		}
		return s.kafkaUser(scram.Auth{User: "ann", Pass: "ann"}.AsSha256Mechanism()).ProduceSync(t.Context(), r).FirstErr()
	}
	for _, c := range []struct {
		topic, key, value string
		refused           error
	}{
		{"app.notes", "1", `{"id":1}`, nil},
		{"app.notes", "2", `{"id":2,"author":"bob"}`, kerr.TopicAuthorizationFailed},
		{"app.notes", "5", `{"id":5}`, kerr.TopicAuthorizationFailed}, // another one's row
		{"app.notes", "1", ``, kerr.TopicAuthorizationFailed},         // without DELETE
		{"app.mine", `["ann",1]`, `{"id":1,"note":"x"}`, nil},
		{"app.mine", `["ann",2]`, `{"id":2,"note":"x"}`, nil},
		{"app.mine", `["ann",2]`, ``, nil},
		{"app.mine", `["bob",1]`, `{"id":1,"note":"x"}`, kerr.InvalidRecord},
	} {
		if err := write(c.topic, c.key, c.value); !errors.Is(err, c.refused) {
			t.Errorf("%s %s %s: %v, want %v", c.topic, c.key, c.value, err, c.refused)
		}
	}
	sql(`GRANT DELETE ON app.notes TO ann`, `"results"`)
	for _, key := range []string{"1", "5"} { // the second is not there for ann
		if err := write("app.notes", key, ""); err != nil {
			t.Errorf("delete %s: %v", key, err)
		}
	}
	sql(`SELECT string_agg(id::TEXT || author, ' ') AS notes FROM app.notes`, `5bob`)
	sql(`SELECT count(*) AS n FROM app.notes`, `[[1]]`)
	sql(`SELECT count(*) AS n FROM app.mine`, `[[1]]`)
}
