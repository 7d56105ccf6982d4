package manual

import "testing"

func TestReachesOut(t *testing.T) {
	t.Parallel()
	for commands, want := range map[string]string{
		"curl -s localhost:2900/v1/sql -d '{}'":           "",
		"curl http://127.0.0.1:2900/health":               "",
		"kalam backup monday && kalam verify --data data": "",
		"kalam backup b --url http://10.0.0.1:2900":       "http://10.0.0.1:2900",
		"kcat -b 10.0.0.1:9092 -L":                        "10.0.0.1",
		"kcat -b broker.example:9092 -L":                  "broker.example:9092",
		"curl http://127.0.0.1.example:2900/":             "http://127.0.0.1.example:2900/",
		"kalam backup /backups/monday":                    "/backups/monday",
		"curl https://kalam.example/":                     "https://kalam.example/",
	} {
		if got := reachesOut(commands); got != want {
			t.Errorf("%s reaches %q, want %q", commands, got, want)
		}
	}
}
