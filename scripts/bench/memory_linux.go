package main

import (
	"fmt"
	"strings"
	"time"
)

// growth returns the resident memory that fill adds to each subject, divided by the count that fill returns.
func growth(name string, subjects []subject, fill func(subject) int) result {
	before, counts := make([]float64, len(subjects)), make([]int, len(subjects))
	for i, s := range subjects {
		before[i] = s.servers[0].resident()
		counts[i] = fill(s)
	}
	time.Sleep(3 * time.Second) // the servers return their buffers
	r := result{name: name, isMemory: true}
	for i, s := range subjects {
		r.add(s.column, (s.servers[0].resident()-before[i])/float64(counts[i]))
	}
	return r
}

// growthBy is growth for count units with consecutive numbers.
func growthBy(name, unit string, count int, subjects []subject) result {
	w := workload{name: name, unit: unit, keys: count * strings.Count(unit, "$r"), valueBytes: 64, clients: 1, pipeline: 200}
	return growth(name, subjects, func(s subject) int {
		l := newLoad(w, s)
		defer l.close()
		return l.preload()
	})
}

func (b *bench) memory() string {
	series := func(format string, n int) (words string) {
		for i := range n {
			words += " " + fmt.Sprintf(format, i+1)
		}
		return words
	}
	var rows []result
	for _, shape := range []struct {
		name, unit string
		count      int
	}{
		{"64-byte string", "SET key:$r $v", b.keys},
		{"Integer", "SET key:$r $s", b.keys},
		{"Hash of 8 fields", "HSET key:$r" + series("field%d value:0123456789", 8), b.keys / 5},
		{"List of 20 elements", "RPUSH key:$r" + series("element:%08d", 20), b.keys / 5},
		{"Set of 20 integers", "SADD key:$r" + series("%d", 20), b.keys / 5},
		{"Sorted set of 20 members", "ZADD key:$r" + series("1 member:%09d", 20), b.keys / 5},
		{"Field of one large hash", "HSET key fld:$r val:$r", b.keys},
		{"Member of one large sorted set", "ZADD key $s mem:$r", b.keys},
	} {
		if b.only.MatchString("Memory: " + shape.name) {
			rows = append(rows, growthBy(shape.name, shape.unit, shape.count, b.startEach(b.programs)))
			b.stopAll()
		}
	}
	return method(1) + table("Bytes per item", rows...)
}
