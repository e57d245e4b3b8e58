package dictionary

import (
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/s2"
)

const (
	sampleEvery = 32      // values per sample, unless the learner is eager
	sampleBytes = 4 << 10 // a sample is a prefix of at most this length

	// A batch of samples ends at either limit. They keep a trial near one millisecond.
	batchBytes   = 96 << 10
	batchSamples = 384

	trialEvery = 16 // batches per trial while the ratio is steady
	// driftRun is the number of consecutive poorly compressed samples that indicates new data. Each false alarm doubles it.
	driftRun = 8

	learnerBytes = batchBytes + sampleBytes + 32<<10 // the batch, and the hash table of the encoder
)

// learner chooses the dictionary for new values of one size class. It collects batches of samples. In a trial, it builds a candidate
// from two thirds of a batch, and adopts it if it compresses the rest clearly better.
type learner struct {
	// Written under mu.
	encoder        atomic.Pointer[encoder]
	eager          atomic.Bool // every value is sampled
	incompressible atomic.Bool // no recent sample has shrunk, so other values are not tried
	inUse          atomic.Bool // text is allocated
	_              [64]byte

	mu       sync.Mutex
	text     []byte   // holds the samples
	samples  [][]byte // the batch
	ratios   float64  // the sum of compressed over original length in the batch
	shrunk   bool     // a value of the batch was worth compressing
	expected float64  // the lowest mean ratio of a batch since the last trial; 0 for a new dictionary
	steady   int      // batches since the last trial
	run      int      // consecutive samples well above expected
	alarms   int      // false alarms since the last adoption
	core     [][]byte // see train
}

func (l *learner) reset(c *Codec) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.adopt(c, &c.plain, nil)
	l.text, l.samples, l.expected = nil, nil, 0
	l.inUse.Store(false)
	l.beginBatch(true)
}

// adopt makes e the encoder of new values. REQUIRES: l.mu.
func (l *learner) adopt(c *Codec, e *encoder, core [][]byte) {
	l.core, l.alarms = core, 0
	l.incompressible.Store(false)
	if old := l.encoder.Swap(e); old != nil && old != &c.plain {
		old.current.Store(false)
		c.release(old.dictionary)
	}
}

// beginBatch discards the samples. REQUIRES: l.mu.
func (l *learner) beginBatch(eager bool) {
	l.text, l.samples, l.ratios, l.shrunk, l.run = l.text[:0], l.samples[:0], 0, false, 0
	l.eager.Store(eager)
}

// observe samples a value that was encoded in the given number of bytes. It never waits for another caller's trial.
func (l *learner) observe(c *Codec, text []byte, encoded int) {
	if !l.mu.TryLock() {
		return
	}
	defer l.mu.Unlock()
	if !c.Enabled() {
		return
	}
	if l.text == nil {
		l.text = make([]byte, 0, batchBytes+sampleBytes)
		l.inUse.Store(true)
	}
	ratio := float64(encoded) / float64(len(text))
	if l.run++; l.expected == 0 || ratio < 1.25*l.expected {
		l.run = 0
	} else if l.run >= driftRun<<l.alarms && !l.eager.Load() {
		l.alarms++
		l.beginBatch(true)
	}
	if !l.shrunk && worthwhile(encoded, len(text)) {
		l.shrunk = true
		l.incompressible.Store(false)
	}
	from := len(l.text)
	l.text = append(l.text, text[:min(len(text), sampleBytes)]...)
	l.samples, l.ratios = append(l.samples, l.text[from:]), l.ratios+ratio
	if len(l.text) >= batchBytes || len(l.samples) == batchSamples {
		l.endBatch(c)
	}
}

// endBatch runs a trial if one is due. REQUIRES: l.mu.
func (l *learner) endBatch(c *Codec) {
	mean, adopted := l.ratios/float64(len(l.samples)), false
	l.incompressible.Store(!l.shrunk)
	l.steady++
	// A poor ratio cannot rise to signal new data, so it gets regular trials. Counting samples bounds their cost per write.
	retry := mean > 0.8 && l.steady*len(l.samples) >= batchSamples/2
	if retry || mean > 1.1*l.expected || l.steady == trialEvery {
		l.expected, l.steady = mean, 0
		adopted = l.trial(c)
	}
	if l.expected = min(l.expected, mean); adopted {
		l.expected = 0
	}
	l.beginBatch(adopted) // measure a new dictionary at once
}

// trial reports whether it has adopted a new dictionary. REQUIRES: l.mu.
func (l *learner) trial(c *Codec) bool {
	var training, test [][]byte
	for i, sample := range l.samples {
		if uint32(i)*0x9e3779b9 < 1<<32/3 { // an irregular pattern, because clients often write kinds of values in turn
			test = append(test, sample)
		} else {
			training = append(training, sample)
		}
	}
	content, core := train(training, l.core)
	if content == nil {
		return false
	}
	start := training[len(training)-1][:16]
	candidate := &encoder{&dictionary{size: int64(cap(content)), decoder: s2.MakeDict(content, start)}, s2.MakeDict(content, start)}
	// The required gain rises as IDs run out, so that chance cannot use them up.
	gain := 0.08 + 0.5*float64(c.count.Load())/maxDictionaries
	if storedBytes(candidate, test) > (1-gain)*storedBytes(l.encoder.Load(), test) || !c.register(candidate.dictionary) {
		return false
	}
	l.adopt(c, candidate, core)
	return true
}

// storedBytes returns about the memory that keys with these values would take.
func storedBytes(e *encoder, values [][]byte) (total float64) {
	const keyBytes = 32
	var buf []byte
	for _, text := range values {
		n := len(e.encode(&buf, text))
		if !worthwhile(n, len(text)) {
			n = len(text)
		}
		total += float64(keyBytes + n)
	}
	return total
}
