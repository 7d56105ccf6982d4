package load

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The topics of a Zombie, and the number of records that it copies.
const (
	zombieInput   = "zombie-input"
	zombieOutput  = "zombie-output"
	ZombieRecords = 5
)

// Zombie is a transactional worker that writes its output and then stalls until its group has
// evicted it.
type Zombie struct {
	load   *Load
	client *kgo.Client
	member *kmsg.JoinGroupResponse
}

// StartZombie writes the input, joins the group, and copies the input in a transaction that it
// leaves open. The caller must close the Zombie.
func (l *Load) StartZombie(ctx context.Context) (*Zombie, error) {
	if err := l.makeTopics(ctx, zombieInput, zombieOutput); err != nil {
		return nil, err
	}
	plain, err := kgo.NewClient(l.zombieOptions()...)
	if err != nil {
		return nil, err
	}
	defer plain.Close()
	if err := plain.ProduceSync(ctx, l.numbered(zombieInput)...).FirstErr(); err != nil {
		return nil, fmt.Errorf("write the input: %w", err)
	}
	z := &Zombie{load: l}
	z.client, err = kgo.NewClient(l.zombieOptions(kgo.TransactionalID(l.topic("zombie")), kgo.TransactionTimeout(5*time.Minute))...)
	if err != nil {
		return nil, err
	}
	if err = z.join(ctx); err == nil {
		err = z.client.BeginTransaction()
	}
	if err == nil {
		err = z.client.ProduceSync(ctx, l.numbered(zombieOutput)...).FirstErr()
	}
	if err != nil {
		z.Close()
		return nil, fmt.Errorf("start the first worker: %w", err)
	}
	return z, nil
}

// Close closes the worker's connections.
func (z *Zombie) Close() { z.client.Close() }

func (z *Zombie) group() string { return z.load.topic("workers") }

func (l *Load) zombieOptions(more ...kgo.Opt) []kgo.Opt {
	return append(more, kgo.SeedBrokers(l.brokers(0)...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.DialTimeout(time.Second), kgo.MetadataMinAge(200*time.Millisecond))
}

func (l *Load) numbered(topic string) (records []*kgo.Record) {
	for i := range ZombieRecords {
		records = append(records, &kgo.Record{Topic: l.topic(topic), Value: []byte(strconv.Itoa(i))})
	}
	return records
}

// join makes the worker a member of the group. It sends no heartbeats afterwards.
func (z *Zombie) join(ctx context.Context) (err error) {
	topics := kmsg.NewConsumerMemberMetadata()
	topics.Topics = []string{z.load.topic(zombieInput)}
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = z.group(), "consumer", 6000, 6000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: topics.AppendTo(nil)}}
	for z.member == nil || z.member.ErrorCode == kerr.MemberIDRequired.Code {
		if z.member, err = join.RequestWith(ctx, z.client); err != nil {
			return err
		}
		join.MemberID = z.member.MemberID
	}
	if err := kerr.ErrorForCode(z.member.ErrorCode); err != nil {
		return err
	}
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.MemberID, sync.Generation = z.group(), z.member.MemberID, z.member.Generation
	sync.ProtocolType, sync.Protocol = z.member.ProtocolType, z.member.Protocol
	synced, err := sync.RequestWith(ctx, z.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(synced.ErrorCode)
}

// TakeOver has a second worker take over the input, copy it, commit and leave the group.
func (z *Zombie) TakeOver(ctx context.Context) error {
	l := z.load
	s, err := kgo.NewGroupTransactSession(l.zombieOptions(kgo.TransactionalID(l.topic("successor")), kgo.ConsumerGroup(z.group()),
		kgo.Balancers(kgo.RangeBalancer()), kgo.ConsumeTopics(l.topic(zombieInput)), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	if err != nil {
		return err
	}
	defer s.Close()
	for read := 0; read < ZombieRecords; read += s.PollFetches(ctx).NumRecords() {
		if ctx.Err() != nil {
			return fmt.Errorf("the second worker gets no input: %w", ctx.Err())
		}
	}
	if err := s.Begin(); err != nil {
		return err
	}
	if err := s.ProduceSync(ctx, l.numbered(zombieOutput)...).FirstErr(); err != nil {
		return err
	}
	if committed, err := s.End(ctx, kgo.TryCommit); err != nil || !committed {
		return errors.Join(errors.New("the second worker does not commit"), err)
	}
	return nil
}

// Wake has the first worker commit its offsets. The worker commits its transaction if the offsets
// are accepted, and aborts it otherwise. Wake returns the rejection and the number of committed
// records in the output.
func (z *Zombie) Wake(ctx context.Context) (refusal string, output int, err error) {
	answer, err := z.commitOffsets(ctx)
	for ctx.Err() == nil && (err != nil || kerr.IsRetriable(answer) || errors.Is(answer, kerr.ConcurrentTransactions)) {
		pause(ctx, 200*time.Millisecond)
		answer, err = z.commitOffsets(ctx)
	}
	if err != nil {
		return "", 0, err
	}
	if err := z.client.EndTransaction(ctx, kgo.TransactionEndTry(answer == nil)); err != nil {
		return "", 0, fmt.Errorf("end the transaction of the first worker: %w", err)
	}
	// A node that has not applied the end of the transaction returns no records, because the first
	// worker's records come first.
	for output == 0 && ctx.Err() == nil {
		pause(ctx, 200*time.Millisecond)
		records, err := z.load.ReadRecords(ctx, 0, zombieOutput)
		if err == nil {
			output = records.Len()
		}
	}
	return fmt.Sprint(answer), output, nil
}

// commitOffsets adds the end offsets of the input to the transaction, and returns the broker's
// error.
func (z *Zombie) commitOffsets(ctx context.Context) (answer, err error) {
	id, epoch, err := z.client.ProducerID(ctx)
	if err != nil {
		return nil, err
	}
	add := kmsg.NewPtrAddOffsetsToTxnRequest()
	add.TransactionalID, add.ProducerID, add.ProducerEpoch, add.Group = z.load.topic("zombie"), id, epoch, z.group()
	added, err := add.RequestWith(ctx, z.client)
	if err != nil {
		return nil, err
	}
	if added.ErrorCode != 0 {
		return kerr.ErrorForCode(added.ErrorCode), nil
	}
	partition := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	partition.Offset = ZombieRecords
	commit := kmsg.NewPtrTxnOffsetCommitRequest()
	commit.TransactionalID, commit.ProducerID, commit.ProducerEpoch, commit.Group = add.TransactionalID, id, epoch, z.group()
	commit.MemberID, commit.Generation = z.member.MemberID, z.member.Generation
	commit.Topics = []kmsg.TxnOffsetCommitRequestTopic{{
		Topic: z.load.topic(zombieInput), Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{partition},
	}}
	committed, err := commit.RequestWith(ctx, z.client)
	if err != nil {
		return nil, err
	}
	return kerr.ErrorForCode(committed.Topics[0].Partitions[0].ErrorCode), nil
}
