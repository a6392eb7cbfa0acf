import TestSupport

/// The seed of a scripted run, or the start of a search for one.
///
/// A run's cost varies fivefold with the topics and clients that its seed draws; 5 draws few.
let firstSeed: UInt64 = sized(5, full: 1)
