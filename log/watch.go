package log

// AfterEnd arranges a call of f when End(p) > end. Unlike WaitEnd it needs no goroutine, so one
// reader can wait for many partitions. f may also be called early, or twice, or when the table or
// the log has ended. It runs on the goroutine that applies entries and must neither block nor call
// the Log. After stop has returned, f is not called.
func (l *Log) AfterEnd(p Partition, end Offset, f func()) (stop func(), err error) {
	part, err := l.partition(p)
	if err != nil {
		return nil, err
	}
	stop = part.grown.after(f)
	if Offset(part.end.Load()) > end {
		f()
	}
	return stop, nil
}
