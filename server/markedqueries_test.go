package server

import (
	"io"
	"log/slog"
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kalamlog.dev/kalam/cluster/backup"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
)

const (
	copyingText   = "is being copied from its source"
	stoppedText   = "has stopped following its source"
	abandonedText = "was dropped in its source"
)

func TestMarkedTablesWarnQueries(t *testing.T) {
	s := startMarked(t)
	s.run("root", "CREATE MATERIALIZED VIEW refreshed WITH (refresh = '1 hour') AS SELECT * FROM plain")
	statements := []string{
		"SELECT * FROM member WHERE id = 1", "SELECT median(room) FROM member", "SELECT * FROM plain", "SELECT * FROM kept",
		"SELECT * FROM refreshed", "SELECT * FROM jobs", "TAKE 1 FROM jobs", "INSERT OR REPLACE INTO log SELECT id FROM member",
		"DELETE FROM log WHERE id IN (SELECT id FROM plain)", "BEGIN; INSERT OR REPLACE INTO log SELECT id FROM kept; COMMIT",
		"CREATE TABLE copied AS SELECT * FROM member; DROP TABLE copied", "SELECT * FROM docs JOIN member USING (id) FOR UPDATE OF docs",
	}
	for _, step := range []struct {
		mark catalog.Outdated
		want string
	}{
		{"", "!its source"},
		{catalog.Copying, "default.member " + copyingText},
		{catalog.Stopped, "default.member " + stoppedText},
		{catalog.Faulted, "default.member " + stoppedText},
		{"", "!its source"},
	} {
		s.outdate(step.mark)
		for _, sql := range statements { // their plans are cached after the first step
			s.expect(sql+s.sql("root", sql), step.want, `!"error"`)
		}
		s.expect(s.text("root", http.MethodGet, "/v1/tables/default/member/rows/1", nil), step.want)
		s.expect(s.sql("root", "SELECT * FROM docs"), "!warnings")
	}
}

func TestMarkedTablesAreNamedOnlyIfKnown(t *testing.T) {
	s := startMarked(t)
	s.run("root", "CREATE POLICY p ON docs USING (room IN (SELECT room FROM member))")
	s.outdate(catalog.Stopped)
	s.expect(s.sql("ann", "SELECT * FROM plain"), "view default.plain reads "+stoppedText, "!member", "!inner_view")
	const hidden = "a table that the policies of table default.docs read "
	s.expect(s.sql("ann", "SELECT * FROM docs"), hidden+stoppedText, "!grant nothing", "!member")
	s.outdate(catalog.Copying)
	s.expect(s.sql("ann", "SELECT * FROM docs"), hidden+copyingText, "!grant nothing", "!member")
	s.outdate(catalog.Faulted)
	s.expect(s.sql("ann", "SELECT * FROM docs"), hidden+stoppedText, "grant nothing", "!member")
	s.abandon(true)
	s.expect(s.sql("ann", "SELECT * FROM docs"), hidden+abandonedText, "grant nothing", "!member")
	s.expect(s.sql("ann", "SELECT * FROM kept"), `"error"`, abandonedText, "!member")
	s.run("root", "GRANT SELECT ON member TO ann")
	s.expect(s.sql("ann", "SELECT * FROM docs"), "default.member "+abandonedText, "grant nothing")
}

func TestMarkedViewsFailUntilReset(t *testing.T) {
	s := startMarked(t)
	s.run("root", "CREATE MATERIALIZED VIEW refreshed WITH (refresh = '1 hour') AS SELECT * FROM plain")
	table := func(name string) *catalog.Table {
		return s.core.materializer.Catalog().TableNamed(catalog.DefaultNamespace, name)
	}
	kept := table("kept").Derived.Last
	s.abandon(true)
	s.run("root", "INSERT INTO member VALUES (2, 'bob', 2)")
	s.expect(s.sql("root", "SELECT * FROM member"), "bob", abandonedText, `!"error"`)
	s.expect(s.sql("root", "SHOW CREATE ALL"), "CREATE QUEUE", abandonedText, `!"error"`)
	statements := []string{
		"SELECT * FROM plain", "SELECT * FROM kept", "SELECT * FROM refreshed", "SELECT * FROM jobs", "TAKE 1 FROM jobs",
		"REFRESH MATERIALIZED VIEW refreshed",
	}
	for _, sql := range statements {
		s.expect(s.sql("root", sql), `"error"`, "ALTER TABLE default.member RESET (abandoned)")
	}
	s.expect(s.text("root", http.MethodGet, "/v1/tables/default/kept/rows/1", nil), `"error"`, abandonedText)
	s.expect(s.sql("ann", "ALTER TABLE member RESET (abandoned)"), `"error"`)
	s.run("root", "ALTER TABLE default.member RESET (abandoned)")
	s.expect(s.sql("root", "ALTER TABLE member SET (abandoned = true)"), `"error"`)
	for _, sql := range statements {
		s.expect(s.sql("root", sql), `!"error"`, "!warnings")
	}
	s.expect(s.sql("root", "SELECT * FROM kept JOIN refreshed USING (id)"), "bob")
	if len(table("member").Versions) != 1 || table("kept").Derived.Last != kept {
		t.Error("the mark has created a schema version or rebuilt a view")
	}
}

func TestMarkedPoliciesGrantNothing(t *testing.T) {
	forVoidingMarks(t, testMarkedPoliciesGrantNothing)
}

func testMarkedPoliciesGrantNothing(t *testing.T, s *markedServer, void func(bool)) {
	s.run("root", `CREATE TABLE bans (room INT PRIMARY KEY); INSERT INTO bans VALUES (2);
		CREATE POLICY p ON bans USING (EXISTS (SELECT 1 FROM member WHERE name = current_user_id()))`)
	producer, err := kgo.NewClient(kgo.SeedBrokers(s.KafkaAddr().String()), kgo.SASL(plain.Auth{User: "ann", Pass: markedPassword}.AsMechanism()))
	s.check(err)
	defer producer.Close()
	s.run("root", "CREATE POLICY other ON docs USING (true)")
	for _, policy := range []string{
		"USING (room IN (SELECT room FROM member))",
		"USING (NOT EXISTS (SELECT 1 FROM member m WHERE m.room = docs.room - 1))",
		"USING (NOT EXISTS (SELECT 1 FROM bans b WHERE b.room = docs.room))", // whose policy reads member
		"AS RESTRICTIVE USING (NOT EXISTS (SELECT 1 FROM member m WHERE m.room = docs.room - 1))",
	} {
		other := "false"
		if policy[0] == 'A' {
			other = "true"
		}
		s.run("root", "ALTER POLICY other ON docs USING ("+other+"); CREATE POLICY p ON docs "+policy)
		for _, marked := range []bool{true, false} {
			void(marked)
			want := 1
			if marked {
				want = 0
			}
			read, updated := s.run("ann", "SELECT * FROM docs"), s.run("ann", "UPDATE docs SET room = room")
			err := producer.ProduceSync(s.context(), &kgo.Record{Topic: "default.docs", Value: []byte(`{"id":3,"room":1}`)}).FirstErr()
			if len(read.Rows) != want || int(updated.RowCount) != want || (err != nil) != marked {
				t.Errorf("%s, marked %t: %d rows read, %d updated, produce: %v", policy, marked, len(read.Rows), updated.RowCount, err)
			}
			s.run("root", "DELETE FROM docs WHERE id = 3")
		}
		s.run("root", "DROP POLICY p ON docs")
	}
}

// CREATE POLICY refuses a materialized view, so the test stores the policy itself.
func TestMarkedSourcesOfViewsVoidPolicies(t *testing.T) {
	forVoidingMarks(t, func(t *testing.T, s *markedServer, void func(bool)) {
		s.run("root", "CREATE POLICY p ON docs USING (false)")
		s.edit(func(d *ddl.Editor, _ *catalog.Table) {
			p := *d.Catalog.Rights().Policies(d.Catalog.TableNamed(catalog.DefaultNamespace, "docs").ID)[0]
			p.Using = "NOT EXISTS (SELECT 1 FROM kept WHERE id = 9)"
			d.ReplacePolicy(&p)
		})
		for _, marked := range []bool{true, false} {
			void(marked)
			if rows := s.run("ann", "SELECT * FROM docs").Rows; (len(rows) == 0) != marked {
				t.Errorf("marked %t: %d rows", marked, len(rows))
			}
		}
	})
}

func TestMarkedUsesKeepTheirMark(t *testing.T) {
	s := startMarked(t)
	s.outdate(catalog.Copying)
	s.expect(s.sql("root", "DROP TABLE member CASCADE"), "writes to member")
	c := s.core.materializer.Catalog()
	member, next := c.TableNamed(catalog.DefaultNamespace, "member").ID, c.TableNamed(catalog.DefaultNamespace, "log").ID
	d := ddl.Edit(c).ReplaceUse(catalog.Use{Table: member}, catalog.Use{Table: next})
	s.check(d.Apply())
	if all := d.Catalog.Objects(); all.OutdatedOf(member) != "" || all.OutdatedOf(next) != catalog.Copying {
		t.Errorf("the marks are %q and %q", all.OutdatedOf(member), all.OutdatedOf(next))
	}
}

func TestMarkedTablesSurviveRestore(t *testing.T) {
	s := startMarked(t)
	s.abandon(true)
	ctx, dir, logger := s.context(), t.TempDir(), slog.New(slog.DiscardHandler)
	progress := backup.NewProgress(io.Discard, clock.System{})
	client := &backup.Client{URL: "http://root:" + markedPassword + "@" + s.HTTPAddr().String(), HTTP: http.DefaultClient, Out: io.Discard, Progress: progress}
	_, err := client.Fetch(ctx, dir)
	s.check(err)
	s.check(s.Close())
	verified, err := Verify(ctx, s.settings(), logger, io.Discard)
	if err != nil || len(verified.Differences) > 0 {
		t.Fatalf("verify: %v, %v", verified.Differences, err)
	}
	s.dir += "/restored"
	target, err := RestoreTarget(s.settings(), false, logger, progress)
	s.check(err)
	_, err = backup.Restore(ctx, dir, target)
	s.check(err)
	s.start()
	s.expect(s.sql("root", "SELECT * FROM kept"), `"error"`, abandonedText)
}
