package apachekafka

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/kafka/script"
)

// TestScripts checks that the scripts that Kalam passes in api/kafka also pass on Apache Kafka.
func TestScripts(t *testing.T) {
	judges := os.Getenv("KAFKA_JUDGES")
	if judges == "" {
		t.Skip(`KAFKA_JUDGES is not set: run "make kafka-scripts"`)
	}
	files, err := filepath.Glob("../../../api/kafka/testdata/scripts/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	b, err := Start(t.Context(), Options{Jars: filepath.Join(judges, "java"), Dir: t.TempDir(), Settings: []string{
		"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=500",
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Kill()
	restart := func() error { return b.Restart(t.Context()) }
	broker := script.Broker{Name: "apache", Address: b.Address, Restart: restart}
	// Apache Kafka creates the coordinators' internal topics on the first coordinator lookup.
	err = script.Run(t.Context(), broker, `FindCoordinator v3 CoordinatorKey=x CoordinatorType=0
FindCoordinator v3 CoordinatorKey=x CoordinatorType=1`)
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err == nil {
				err = script.Run(t.Context(), broker, string(text))
			}
			if err != nil {
				t.Errorf("%s: %v", file, err)
			}
		})
	}
}
