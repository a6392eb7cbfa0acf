/// The current resource limits of a ``ShareQueue``.
struct QueueLimits {
    /// All records in the window; as many again may be overdue.
    var records: Int
    /// The records in the window that wait for a time or for their key.
    var waiting: Int
    /// With this many deliverable records, no read begins.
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
