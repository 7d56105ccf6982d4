package kafka

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/kafka/script"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func (k *stack) runScript(text string) error {
	restart := func() error { k.restart(); return nil }
	return script.Run(k.t.Context(), script.Broker{Name: "kalam", Address: k.addr, Restart: restart}, text)
}

// "make kafka-scripts" runs the same scripts against Apache Kafka.
func TestScripts(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	files := must(filepath.Glob("testdata/scripts/*.txt"))(t)
	if len(files) == 0 {
		t.Fatal("no scripts")
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			t.Parallel()
			if err := startStack(t, nil).runScript(string(must(os.ReadFile(file))(t))); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		})
	}
}

func TestScriptsReportMismatches(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	for text, want := range map[string]string{
		"Fetch v12 Topic=$t Partition=0":                         `Error is ["UNKNOWN_TOPIC_OR_PARTITION"], want []`,
		"topic $t 1\nFetch v12 Topic=$t Partition=0 -> Values=a": `Values is [], want ["a"]`,
		"Metadata v12 -> Error=INVALID_REQUEST":                  "Error is []",
		"Metadata v12 -> Absent=[]":                              `no field "Absent"`,
		"Metadata v12 Absent=1":                                  `no field "Absent"`,
		"\nbackground kalam: Metadata v12 Topics=[":              "line 2",
	} {
		if err := k.runScript(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}
