package process

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// OOMScore manages /proc/self/oom_score_adj. The zero value is ready to use.
type OOMScore struct {
	mu      sync.Mutex
	changed bool // guarded by mu, like base: base is what it was before we changed it
	base    int
}

const oomScoreFile = "/proc/self/oom_score_adj"

// OOMPolicy is oom-score-adj with its values.
type OOMPolicy struct {
	mode   config.OOMScoreAdj
	scores [3]int
}

// OOMPolicyOf selects the policy from v.
func OOMPolicyOf(v *config.Values) OOMPolicy { return OOMPolicy{v.OOMScoreAdj, v.OOMScoreAdjValues} }

// Apply sets the score for the given role, or restores the original if oom-score-adj is off.
func (o *OOMScore) Apply(v *config.Values, replica bool) error {
	return o.apply(OOMPolicyOf(v), replica)
}

func (o *OOMScore) apply(p OOMPolicy, replica bool) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if p.mode == config.OOMScoreNo {
		if !o.changed {
			return nil
		}
		o.changed = false
		return writeOOMScore(o.base)
	}
	if !o.changed {
		b, err := os.ReadFile(oomScoreFile)
		if err != nil {
			return errOOMScore(err)
		}
		if o.base, err = strconv.Atoi(strings.TrimSpace(string(b))); err != nil {
			return errOOMScore(err)
		}
		o.changed = true
	}
	score := p.scores[0]
	if replica {
		score = p.scores[1]
	}
	if p.mode == config.OOMScoreRelative {
		score += o.base
	}
	return writeOOMScore(min(max(score, -1000), 1000))
}

func writeOOMScore(n int) error {
	if err := os.WriteFile(oomScoreFile, []byte(strconv.Itoa(n)+"\n"), 0); err != nil {
		return errOOMScore(err)
	}
	return nil
}

func errOOMScore(err error) error {
	return fmt.Errorf("Failed to set current oom_score_adj. Check server logs. (%w)", err)
}
