package node

import (
	"errors"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/membership/coalesce"
	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/node/internal/audit"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/node/internal/overlay"
	"github.com/sextantdb/sextant/cluster/node/internal/secrets"
)

// secretPollInterval is how often the files are read. A notification would miss the swap of a symbolic link above a file.
const secretPollInterval = 500 * time.Millisecond

var errPasswordShared = errors.New("the shared state overrides it; release the default user and requirepass with SHAREDSTATE RELEASE")

// secretFiles reloads requirepass-file and aclfile. Its fields are immutable.
type secretFiles struct {
	log   *logging.Log
	audit *audit.Log // may be nil
	files []*secrets.File
}

// newSecretFiles must precede loadUsers, so that it misses no change.
func newSecretFiles(f *front) *secretFiles {
	s, v := &secretFiles{log: f.log, audit: f.audit}, f.cfg.Now()
	if v.RequirePassFile != "" {
		s.files = append(s.files, passwordFile(f, v))
	}
	if v.ACLFile != "" && v.ACLFileAutoReload {
		s.files = append(s.files, aclFile(f, v))
	}
	f.reportFindings(func() []health.Finding {
		findings := reloadFindings("tls-cert-file", f.tls.ReloadProblem())
		for _, file := range s.files {
			findings = append(findings, reloadFindings(file.Directive, file.Problem())...)
		}
		return findings
	})
	return s
}

// reloadFindings omits the problem's text, which may quote an ACL rule: the HTTP port shows findings without a login.
func reloadFindings(directive, problem string) []health.Finding {
	if problem == "" {
		return nil
	}
	return []health.Finding{{Code: "reload-failed", Severity: health.Warning, Summary: "cannot reload " + directive + "; the node's log has the reason",
		Advice: "Remove the cause before the node restarts."}}
}

func passwordFile(f *front, v *config.Values) *secrets.File {
	var history secrets.History
	history.Add(v.RequirePass, time.Now())
	f.acl.Aliases = func(given []byte) [][]byte {
		return history.Aliases(given, time.Now(), time.Duration(f.cfg.Now().RequirePassOverlap)*time.Second)
	}
	file := &secrets.File{Directive: "requirepass-file"}
	file.Read = func() (string, error) {
		if f.overlay != nil && f.overlay.SharesDefaultUser() {
			return "", errPasswordShared
		}
		return config.ReadPassword(v.Path(v.RequirePassFile))
	}
	file.Apply = func(password string) error {
		history.Add(password, time.Now())
		f.acl.RequirePass(password) // a released user has its password from startup, even if requirepass is current
		return config.SetPassword(f.cfg, password)
	}
	file.Loaded(v.RequirePass)
	return file
}

func aclFile(f *front, v *config.Values) *secrets.File {
	file := &secrets.File{Directive: "aclfile"}
	file.Read = func() (string, error) { return config.ReadText(v.Path(v.ACLFile)) }
	file.Apply = func(text string) error {
		if strings.TrimSpace(text) == "" && v.RequirePassFile == "" {
			return errors.New("an empty file would turn authentication off")
		}
		changes, err := applyACLFile(f, v.ACLFile, text)
		for _, change := range changes {
			f.enforce(nil, change)
		}
		if errors.Is(err, overlay.ErrSharedUserEdited) { // the file is loaded, so it must not be tried again; the overlay has a finding
			f.log.Warn("Reloading aclfile: {error}", zap.Error(err))
			return nil
		}
		return err
	}
	text, _ := file.Read() // loadUsers reports the error
	file.Loaded(text)
	return file
}

func (s *secretFiles) run(quit <-chan struct{}) {
	for len(s.files) > 0 {
		wait := coalesce.Next(secretPollInterval)
		if wait < secretPollInterval/2 { // two equal reads show that a file is complete only if they are apart
			wait += secretPollInterval
		}
		select {
		case <-quit:
			return
		case <-time.After(wait):
		}
		for _, file := range s.files {
			before, directive := file.Problem(), zap.String("directive", file.Directive)
			if file.Poll() {
				s.log.Info("Reloaded {directive}", directive)
				if s.audit != nil {
					s.audit.Reloaded(file.Directive)
				}
			} else if problem := file.Problem(); problem != before {
				s.log.Warn("Cannot reload {directive}: {error}", directive, zap.String("error", problem))
			}
		}
	}
}
