package admin

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// DescribeLogDirs returns the size of the disk, and how much of it the log and the data files of each
// partition on this node take. The real path is not disclosed.
func (s *Service) DescribeLogDirs(ctx context.Context, q *kmsg.DescribeLogDirsRequest) *kmsg.DescribeLogDirsResponse {
	r := kmsg.NewPtrDescribeLogDirsResponse()
	dir := kmsg.NewDescribeLogDirsResponseDir()
	dir.Dir = "log"
	if s.o.DiskSpace != nil {
		dir.TotalBytes, dir.UsableBytes = s.o.DiskSpace()
	}
	topics := s.o.Topics.For(ctx, identity.Consume|identity.Produce|identity.Monitor)
	if q.Topics == nil {
		for _, t := range topics.Listed() {
			if topics.May(t) && s.o.Node.Serves(t.Table.ID) {
				dir.Topics = append(dir.Topics, s.describeSizes(t, nil))
			}
		}
	}
	for i := range q.Topics {
		if t, code := topics.Find(q.Topics[i].Topic); code == errcode.None && s.o.Node.Serves(t.Table.ID) {
			dir.Topics = append(dir.Topics, s.describeSizes(t, q.Topics[i].Partitions))
		}
	}
	r.Dirs = append(r.Dirs, dir)
	return r
}

// describeSizes lists the given partitions of a topic, or all.
func (s *Service) describeSizes(t *topic.Topic, partitions []int32) kmsg.DescribeLogDirsResponseDirTopic {
	d := kmsg.NewDescribeLogDirsResponseDirTopic()
	d.Topic = t.Name
	if len(partitions) == 0 {
		for i := range t.Partitions() {
			partitions = append(partitions, int32(i))
		}
	}
	files, err := s.localFiles(t.Table)
	if err != nil {
		s.o.Logger.Warn("kafka: the size of a topic's data files is unknown", "topic", t.Name, "error", err)
	}
	flushed := s.divideFiles(t, files)
	for _, number := range partitions {
		if !t.Has(number) {
			continue
		}
		p := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
		p.Partition, p.Size = number, flushed[number]
		segments, err := s.o.Log.Segments(t.Partition(number))
		if err != nil {
			s.o.Logger.Warn("kafka: the size of a partition cannot be told", "topic", t.Name, "partition", number, "error", err)
		}
		for _, segment := range segments {
			p.Size += segment.Bytes
		}
		d.Partitions = append(d.Partitions, p)
	}
	return d
}

// localFiles returns the data files of t that are in the data directory.
func (s *Service) localFiles(t *catalog.Table) (local []manifest.File, err error) {
	view, err := s.o.Materializer.View()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	files, err := manifest.Files(view, t.ID)
	for i := range files {
		if manifest.StorageOf(view.Catalog(), files[i].Path) == nil {
			local = append(local, files[i])
		}
	}
	return local, err
}

// divideFiles estimates how many bytes of files belong to each partition of t. A file has the rows of
// several partitions, and the partitions of a large topic share those of its table.
func (s *Service) divideFiles(t *topic.Topic, files []manifest.File) []int64 {
	bytes := map[log.PartitionID]float64{}
	for i := range files {
		var all float64
		for _, r := range files[i].Offsets {
			all += float64(r.Last - r.First + 1)
		}
		for p, r := range files[i].Offsets {
			bytes[p] += float64(files[i].Bytes) * float64(r.Last-r.First+1) / all
		}
	}
	rowsOf := func(number int) log.PartitionID {
		if t.HoldsBatches() {
			return t.Table.RowsOf(t.Partition(int32(number))).ID
		}
		return log.PartitionID(number)
	}
	records, sharing := make([]float64, t.Partitions()), map[log.PartitionID]float64{}
	for number := range records {
		records[number] = float64(s.o.Log.End(t.Partition(int32(number))))
		sharing[rowsOf(number)] += records[number]
	}
	sizes := make([]int64, len(records))
	for number, n := range records {
		if p := rowsOf(number); n > 0 {
			sizes[number] = int64(bytes[p] * (n / sharing[p]))
		}
	}
	return sizes
}
