package option

import (
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/parse"
)

// Invalid returns the error for a value that is not what want describes.
func Invalid(o parse.Option, want string) *problem.Error {
	return problem.New(problem.InvalidDefinition, "option %s = %q is not %s", o.Name, o.Value, want)
}

// unlimited is the value of retention and retention_bytes that keeps everything, whatever the
// server's default.
const unlimited = "unlimited"

// bytes reads 1000000 (bytes), '10GB', '64 MiB', 'unlimited'.
func byteSize(o parse.Option) (limit.Bytes, error) {
	if strings.EqualFold(o.Value, unlimited) {
		return limit.Unlimited, nil
	}
	n, err := size.Parse(o.Value)
	if err != nil {
		return 0, Invalid(o, "a size").WithHint("write '10GB', '512MiB', a number of bytes or 'unlimited'")
	}
	return limit.Bytes(n), nil
}

// Duration reads 90 (seconds), '36h', '7 days'.
func Duration(o parse.Option) (limit.Duration, error) {
	if d, err := time.ParseDuration(o.Value); err == nil {
		return limit.Duration(d), nil
	}
	fields := strings.Fields(o.Value)
	if len(fields) == 0 {
		return 0, Invalid(o, "a duration")
	}
	if len(fields) == 1 {
		number := strings.TrimRight(fields[0], "abcdefghijklmnopqrstuvwxyz")
		fields = []string{number, strings.TrimPrefix(fields[0], number)}
	}
	n, err := strconv.ParseInt(fields[0], 10, 64)
	unit := durationUnits[strings.TrimSuffix(strings.ToLower(fields[len(fields)-1]), "s")]
	if err != nil || len(fields) != 2 || unit == 0 || n < 0 || n > int64(1<<62)/int64(unit) {
		return 0, Invalid(o, "a duration").WithHint("write '36h', '7 days' or a number of seconds")
	}
	return limit.Duration(time.Duration(n) * unit), nil
}

var durationUnits = map[string]time.Duration{
	"millisecond": time.Millisecond, "": time.Second, "second": time.Second, "sec": time.Second,
	"minute": time.Minute, "min": time.Minute, "hour": time.Hour, "h": time.Hour,
	"day": 24 * time.Hour, "d": 24 * time.Hour, "week": 7 * 24 * time.Hour, "w": 7 * 24 * time.Hour,
}

// Longest is the upper limit of DurationWithin.
const Longest = 365 * 24 * time.Hour

// DurationWithin reads a duration from least to Longest.
func DurationWithin(o parse.Option, least time.Duration) (limit.Duration, error) {
	d, err := Duration(o)
	if err == nil && (time.Duration(d) < least || time.Duration(d) > Longest) {
		err = Invalid(o, "between "+least.String()+" and 365 days")
	}
	return d, err
}

// CountUpTo reads a number from 1 to most.
func CountUpTo(o parse.Option, most int) (int, error) {
	n, err := strconv.Atoi(o.Value)
	if err != nil || n < 1 || n > most {
		return 0, Invalid(o, "a number from 1 to "+strconv.Itoa(most))
	}
	return n, nil
}

// Boolean reads true or false.
func Boolean(o parse.Option) (bool, error) {
	b, err := strconv.ParseBool(strings.ToLower(o.Value))
	if err != nil {
		return false, Invalid(o, "true or false")
	}
	return b, nil
}

// Names reads names that are separated by commas.
func Names(o parse.Option) (names []string) {
	for name := range strings.SplitSeq(o.Value, ",") {
		names = append(names, strings.TrimSpace(name))
	}
	return names
}

// history reads the value of the option history.
func history(o parse.Option) (limit.Duration, error) {
	if strings.EqualFold(o.Value, unlimited) {
		return limit.Unlimited, nil
	}
	d, err := Duration(o)
	if err == nil && time.Duration(d) < time.Second {
		return 0, Invalid(o, "at least one second").WithHint("write '7 days' or 'unlimited'")
	}
	return d, err
}

// TopicTTL reads the option ttl of a topic, which is 0 for the server's default.
func TopicTTL(o parse.Option) (limit.Duration, error) {
	switch strings.ToLower(o.Value) {
	case unlimited:
		return limit.Unlimited, nil
	case "retention":
		return limit.WithRetention, nil
	}
	d, err := Duration(o)
	if err != nil || d < 0 {
		return 0, Invalid(o, "a duration, 'retention' or 'unlimited'").WithHint("write a duration as '36h', '7 days' or a number of seconds")
	}
	return d, nil
}

// localRetention reads the value of the option local_retention, which is 0 for no limit.
func localRetention(o parse.Option) (limit.Duration, error) {
	if strings.EqualFold(o.Value, unlimited) {
		return 0, nil
	}
	return Duration(o)
}
