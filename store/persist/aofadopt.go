package persist

import (
	"context"
	"fmt"
)

// AOFBaseAdopted reports that the file of a full sync has become the base.
type AOFBaseAdopted struct {
	notice
	Name string
}

func (e AOFBaseAdopted) String() string {
	return fmt.Sprintf("The RDB file received from the primary is now the AOF base file %s", e.Name)
}

// CanAdopt reports whether the settings allow AdoptBase. Without position annotations, a reader would take the position in the
// base for that of the whole AOF.
func (a *AOF) CanAdopt() bool {
	st := a.o.Settings()
	return a.on.Load() && st.RDBPreamble && st.Positions && (a.o.ValkeyDialect == nil || !a.o.ValkeyDialect())
}

// AdoptBase replaces the AOF with the complete and synced RDB file at path, which it moves. One rename of the manifest switches from
// the old files to the new ones. If a file operation fails, a rewrite produces the base instead.
//
// AdoptBase always calls install once, and returns its error. install makes the file's content the data set, resets the journal,
// and then calls cut, with the journal quiesced and all stripes held throughout.
func (a *AOF) AdoptBase(path string, install func(cut func()) error) error {
	j := a.beginAdoption()
	if j == nil {
		return install(func() {})
	}
	temp := a.tempBase()
	next, err := a.nextLog()
	if err == nil && next == nil {
		err = errAOFOff
	}
	attached := false
	installErr := install(func() {
		if err == nil {
			err = a.attach(j, next)
			attached = err == nil
		}
	})
	if next != nil && !attached {
		_ = next.Close()
	}
	if installErr != nil {
		j.cancel(installErr)
		err = installErr
	}
	if err == nil {
		err = a.o.FS.Rename(path, a.dir.Path(temp))
	}
	if err == nil {
		err = a.commitBase(j, temp, true, next)
	}
	a.finish(j, err)
	return installErr
}

// beginAdoption takes the place of any rewrite and closes the old files. It returns nil if the AOF is off.
func (a *AOF) beginAdoption() *rewrite {
	a.mu.Lock()
	for old := a.job; old != nil; old = a.job {
		if !old.committing {
			old.cancel(errNewHistory)
		}
		a.mu.Unlock()
		<-old.done
		a.mu.Lock()
	}
	if a.state == AOFOff || a.closed {
		a.mu.Unlock()
		return nil
	}
	j := &rewrite{adopts: true, began: a.o.Now(), done: make(chan struct{})}
	j.ctx, j.cancel = context.WithCancelCause(context.Background())
	a.job, a.state, a.scheduled, a.replaced = j, AOFWaiting, false, a.replaced || a.state == AOFOn
	a.durable.Store(-1)
	if s := a.sess; s != nil {
		a.sess, a.ended = nil, s.done
		s.end()
	}
	ended := a.ended
	a.mu.Unlock()
	<-ended
	a.observer.Complete(false)
	return j
}
