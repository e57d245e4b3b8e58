package memlimit

// Sync is a full sync into a replica that has data.
type Sync struct {
	Bytes    int64 // the estimated memory of the new data
	Used     int64 // by the replica
	Headroom int64 // see the function Headroom
	BothFit  bool  // by the estimate and the configuration
	Swap     bool  // the operator has asked to keep the old data during the load
	Refused  bool  // a Guard has stopped a load since the last successful sync
}

// KeepsOldData reports whether the new data is loaded beside the old. Dropping the old data cannot help if the new data does not
// fit alone, so a replica that has kept it so far lets the Guard stop the load.
func (s Sync) KeepsOldData() bool {
	fitsAlone := s.Bytes-s.Used <= s.Headroom-reserveBytes
	return s.BothFit && !s.Refused || (s.Swap || s.Refused) && !fitsAlone
}
