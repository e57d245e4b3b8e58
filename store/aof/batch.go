package aof

// A batch ends with the record that fills it.
const (
	batchRecords = 2048
	batchBytes   = 256 << 10
)

// Batch is some records in a row, valid until it is filled again.
type Batch struct {
	Records [][][]byte // at most batchRecords
	Ends    []int64    // the offset behind each
	From    int64      // the offset before the first
	Err     error      // why there are no more, as of Reader.Next

	Checked  bool  // the file has checksums here
	Verified int64 // Reader.Verified at the end of the batch

	buf  []byte
	argv [][]byte
}

// Fill reads the next records into b.
func (r *Reader) Fill(b *Batch) {
	if b.Large() || b.buf == nil {
		*b = Batch{buf: make([]byte, 0, batchBytes+leastBytes)} // behind the next records there would still be words in the large buffer
	}
	b.Records, b.Ends, b.From, b.Err = b.Records[:0], b.Ends[:0], r.from, nil
	r.buf, r.argv = b.buf[:0], b.argv[:0]
	for size := int64(0); size < batchBytes && len(b.Records) < batchRecords; size = r.from - b.From {
		argv, err := r.next()
		if err != nil {
			b.Err = err
			break
		}
		b.Records, b.Ends = append(b.Records, argv), append(b.Ends, r.from)
	}
	b.Checked, b.Verified = r.sum.key != 0, r.Verified()
	b.buf, b.argv = r.buf, r.argv
	r.buf, r.argv = nil, nil
}

// Large reports whether b holds much more memory than most.
func (b *Batch) Large() bool { return cap(b.buf) > keptBytes }

// ReadAhead reads r's records in a goroutine of its own, one batch ahead of who uses them, but nothing beside a large one. next returns
// the batch that follows, which is valid until next is called again; the last one has an error. stop ends the reading, at any time, and
// waits for that.
func (r *Reader) ReadAhead() (next func() *Batch, stop func()) {
	full, done, quit, ended := make(chan *Batch), make(chan struct{}), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		b, other := &Batch{}, &Batch{}
		for {
			r.Fill(b)
			select {
			case full <- b: // so the other one is not used any more
			case <-quit:
				return
			}
			if b.Err != nil {
				return
			}
			if !b.Large() {
				b, other = other, b
				continue
			}
			select {
			case <-done: // with b
			case <-quit:
				return
			}
		}
	}()
	var used *Batch
	next = func() *Batch {
		if used != nil && used.Large() {
			done <- struct{}{}
		}
		used = <-full
		return used
	}
	return next, func() { close(quit); <-ended }
}
