package catalog

import (
	"math"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
)

// The topic settings that control tiered storage.
const (
	RemoteStorage         = "remote.storage.enable" // true requires feature.Growth
	RemoteDeleteOnDisable = "remote.log.delete.on.disable"
	remoteCopyDisable     = "remote.log.copy.disable"
)

// IsTiered reports whether consumers of the topic can read batches from its remote segments. t may be nil.
func (t *Topic) IsTiered() bool { return t != nil && t.Config[RemoteStorage] == "true" }

// Uploads reports whether batches are copied to remote segments before they leave the log. t may be nil.
func (t *Topic) Uploads() bool { return t.IsTiered() && t.Config[remoteCopyDisable] != "true" }

// LocalRetention returns the limits of the log in addition to the topic's retention. t may be nil.
func (t *Topic) LocalRetention() limit.Retention {
	l := limit.Retention{Age: limit.Unlimited, Bytes: limit.Unlimited}
	if !t.Uploads() {
		return l
	}
	if age := t.duration("local.retention.ms", math.MaxInt64); age < math.MaxInt64 {
		l.Age = limit.Duration(max(age, time.Second))
	}
	if bytes := t.Number("local.retention.bytes", -1); bytes >= 0 {
		l.Bytes = limit.Bytes(max(bytes, 1))
	}
	return l
}

// UploadDelay returns the age at which batches are uploaded although their segment of the log is not full.
func (t *Topic) UploadDelay() time.Duration {
	const least = 10 * time.Minute // unless segment.ms asks for more objects
	return min(max(time.Duration(t.LocalRetention().Age), least), t.duration("segment.ms", 7*24*time.Hour))
}
