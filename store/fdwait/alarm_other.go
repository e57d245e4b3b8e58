//go:build !linux

package fdwait

import "time"

// Alarm is a timer that can be postponed. All fields are immutable.
type Alarm struct {
	timer  *time.Timer
	closed chan struct{}
}

// NewAlarm returns an Alarm that is off.
func NewAlarm() (*Alarm, error) {
	a := &Alarm{timer: time.NewTimer(time.Hour), closed: make(chan struct{})}
	a.Set(0)
	return a, nil
}

// Set replaces the time of the alarm, and 0 turns it off.
func (a *Alarm) Set(in time.Duration) {
	if in == 0 {
		a.timer.Stop()
	} else {
		a.timer.Reset(in)
	}
}

// Wait returns true when the alarm rings, and false after Close.
func (a *Alarm) Wait() bool {
	select {
	case <-a.timer.C:
		return true
	case <-a.closed:
		return false
	}
}

// Close ends a running Wait.
func (a *Alarm) Close() { close(a.closed) }
