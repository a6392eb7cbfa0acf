/// What a ``ShareQueue`` may use now.
struct QueueLimits {
    /// All records in the window; as many again may be overdue.
    var records: Int
    /// Those of them that wait for a time or for their key.
    var waiting: Int
    /// With so many deliverable records, no read begins.
    var deliverable: Int
    var cacheBytes: Int
    /// From feature level 4 on, waiting records leave the window, and wrong due times are corrected.
    var defers = true
    /// No member fetches: the log is read only to count the waiting records, and for overdue ones.
    var isIdle = false
    var mayCountKeys = true
    /// Whether the committed state has space for more gaps between waiting records.
    var mayGrowState = true
}
