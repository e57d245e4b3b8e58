package main

import (
	"context"
	"errors"
	"maps"
	"regexp"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

// refusal is an error reply.
type refusal string

func (r refusal) Error() string { return string(r) }

// server is a running server and the control connection to it.
type server struct {
	name    string
	pid     int
	control *client.Client
	initial map[string]string // the directives that workloads change or need, as they were at first
}

func connect(name, socket string) (*server, error) {
	control, err := client.Dial(context.Background(), socket, client.Options{Network: "unix", IOTimeout: time.Minute})
	if err != nil {
		return nil, err
	}
	s := &server{name: name, control: control, initial: map[string]string{}}
	info, err := s.do("INFO", "server")
	pid := regexp.MustCompile(`process_id:(\d+)`).FindSubmatch(info.Str)
	if err != nil || pid == nil {
		return nil, errors.Join(err, errors.New("INFO has no process_id"))
	}
	if s.pid, err = strconv.Atoi(string(pid[1])); err != nil {
		return nil, err
	}
	config, err := s.do("CONFIG", "GET", "port", "tls-port", "maxmemory", "maxmemory-policy")
	for i := 0; i+1 < len(config.Elems); i += 2 {
		s.initial[config.Elems[i].Text()] = config.Elems[i+1].Text()
	}
	return s, err
}

func (s *server) do(argv ...string) (resp.Value, error) {
	reply, err := s.control.Do(argv...)
	if err == nil && reply.Err() != nil {
		err = refusal(reply.Text())
	}
	return reply, err
}

// cpu returns the CPU time of all threads of the server, or 0 if it has ended.
func (s *server) cpu() time.Duration {
	const schedClock = 2
	var t unix.Timespec
	if unix.ClockGettime(int32(^s.pid<<3|schedClock), &t) != nil {
		return 0
	}
	return time.Duration(t.Nano())
}

// prepare gives the server the data and settings of w, and returns a load that has warmed it up.
func (s *server) prepare(w workload) (*load, error) {
	config := map[string]string{"maxmemory": s.initial["maxmemory"], "maxmemory-policy": s.initial["maxmemory-policy"]}
	maps.Copy(config, w.config)
	for _, step := range [][]string{
		{"FLUSHALL", "SYNC"},
		{"CONFIG", "SET", "maxmemory", config["maxmemory"], "maxmemory-policy", config["maxmemory-policy"]},
		{"EVAL", w.fillScript(), "1", "{t}"},
	} {
		if _, err := s.do(step...); err != nil {
			return nil, err
		}
	}
	l := &load{workload: w, server: s}
	if err := l.open(); err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}
