package mirror

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/service/connector"
)

const requestTimeout = 15 * time.Second

// source is a topic of another cluster.
type source struct {
	*kgo.Client
	topic string
}

// extent is what a source has now. The slices have an element for each partition.
type extent struct {
	id           string  // of the topic, or noTopicID
	starts, ends []int64 // an end is the last stable offset
	marks        []int64 // the high watermarks, which follow the records of open transactions
}

// noTopicID is what brokers before Kafka 2.8 report. During an upgrade, only some brokers report the ID.
const noTopicID = "00000000000000000000000000000000"

// mayBe reports whether e can describe the topic with an ID. If either has none, only the last copied
// records show whether the topic was replaced.
func (e *extent) mayBe(id string) bool { return e.id == id || e.id == noTopicID || id == noTopicID }

func (s *source) describe(ctx context.Context) (e extent, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	q := kmsg.NewPtrMetadataRequest()
	q.Topics = []kmsg.MetadataRequestTopic{{Topic: &s.topic}}
	r, err := q.RequestWith(ctx, s)
	if err == nil {
		err = kerr.ErrorForCode(r.Topics[0].ErrorCode)
	}
	if err == nil {
		e.id = fmt.Sprintf("%x", r.Topics[0].TopicID)
		const earliest, latest = -2, -1
		if e.starts, err = s.offsets(ctx, len(r.Topics[0].Partitions), earliest, readCommitted); err == nil {
			e.ends, err = s.offsets(ctx, len(e.starts), latest, readCommitted)
		}
		if err == nil {
			e.marks, err = s.offsets(ctx, len(e.starts), latest, readUncommitted)
		}
	}
	if err != nil {
		return e, explain(fmt.Errorf("describe the source topic %s: %w", s.topic, err))
	}
	return e, nil
}

// explain adds the remedy to an error of the source.
func explain(err error) error {
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	network, failed := errors.AsType[*net.OpError](err)
	switch {
	case untrusted:
		return connector.WithHint(err, "check the option ca")
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return connector.WithHint(err, "the option topic names the source topic")
	case errors.Is(err, kerr.SaslAuthenticationFailed), errors.Is(err, kerr.IllegalSaslState), errors.Is(err, kerr.UnsupportedSaslMechanism):
		return connector.WithHint(err, "check the options sasl_mechanism, user and password")
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return connector.WithHint(err, "the user needs READ on the source topic")
	case failed && network.Op == "remote error": // an alert of TLS
		return connector.WithHint(err, "check the options certificate and key")
	case plain, errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET):
		return connector.WithHint(err, "check whether the source expects TLS and SASL; SASL without TLS needs tls = false")
	}
	return err
}

// The isolation levels.
const (
	readUncommitted = iota
	readCommitted
)

func (s *source) offsets(ctx context.Context, partitions int, at int64, isolation int8) ([]int64, error) {
	q, t := kmsg.NewPtrListOffsetsRequest(), kmsg.ListOffsetsRequestTopic{Topic: s.topic}
	for i := range int32(partitions) {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = i, at
		t.Partitions = append(t.Partitions, p)
	}
	q.IsolationLevel, q.Topics = isolation, []kmsg.ListOffsetsRequestTopic{t}
	r, err := q.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	offsets := make([]int64, partitions)
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			offsets[p.Partition], err = p.Offset, cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return offsets, err
}

// settings returns those of the source's settings that determine which records it keeps.
func (s *source) settings(ctx context.Context) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	q := kmsg.NewPtrDescribeConfigsRequest()
	q.Resources = []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: s.topic,
		ConfigNames: []string{"cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms", "max.message.bytes"},
	}}
	r, err := q.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	settings := map[string]string{}
	for _, c := range r.Resources[0].Configs {
		if c.Value != nil {
			settings[c.Name] = *c.Value
		}
	}
	return settings, kerr.ErrorForCode(r.Resources[0].ErrorCode)
}

// tombstoneLife returns for how many milliseconds the source keeps tombstones, or nil if it is not known to
// remove them.
func (s *source) tombstoneLife(ctx context.Context) (*int64, error) {
	settings, err := s.settings(ctx)
	if life, invalid := strconv.ParseInt(settings["delete.retention.ms"], 10, 64); invalid == nil && strings.Contains(settings["cleanup.policy"], "compact") {
		return &life, err
	}
	return nil, err
}
