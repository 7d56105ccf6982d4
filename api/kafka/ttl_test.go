package kafka

import (
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
)

func TestTTLSetting(t *testing.T) {
	t.Parallel()
	const show = "\nDescribeConfigs v4 ResourceType=2 ResourceName=$t ConfigNames=ttl -> "
	const set = "\nIncrementalAlterConfigs v1 ResourceType=2 ResourceName=$t Name=ttl "
	startStack(t, nil).mustRun("topic $t 1" + show + "Value=unlimited Source=5" +
		set + `Value=" Retention"` + show + "Value=retention Source=1" +
		set + "Value=30d" + show + "Value=720h0m0s" +
		set + "Value=soon -> Error=INVALID_CONFIG" +
		set + "Value=-5s -> Error=INVALID_CONFIG" +
		set + "Op=2 Value=1h -> Error=INVALID_CONFIG" +
		"\nAlterConfigs v2 ResourceType=2 ResourceName=$t Name=retention.ms Value=5000" + show + "Value=720h0m0s" +
		set + "Value=unlimited" + show + "Value=unlimited Source=1" +
		set + "Op=1" + show + "Value=unlimited Source=5")

	// If a client writes the server's default back, that must not shorten the retention.
	k := startStack(t, func(o *Options) { o.TopicTTL = limit.Duration(time.Hour) })
	for settings, want := range map[string]string{
		"retention.ms=1000": "1h0m0s", "retention.ms=7200000": "2h0m0s", "retention.ms=-1": "unlimited",
		`cleanup.policy=""`: "unlimited", "cleanup.policy=compact": "1h0m0s", "ttl=retention": "retention", "ttl=1m": "1m0s",
	} {
		k.mustRun("topic $t 1 " + settings + show + "Value=" + want)
	}
}
