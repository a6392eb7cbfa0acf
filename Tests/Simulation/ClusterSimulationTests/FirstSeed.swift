import Simulator
import TestSupport

/// The seeds among which a scripted run finds its own; all have the scheduling of the file's turn.
///
/// A script expects its run to reach certain paths, which an arbitrary seed may not. So these seeds
/// are fixed, and only the scheduling changes with the commit; `make test-simulation` plays fresh ones.
func scriptedSeeds(file: StaticString = #fileID) -> [UInt64] {
    // The full sizes always interleave, since that finds more.
    let interleaves = sized(
        Rotation.current.turn(of: "\(file)", among: 2) == 1,
        full: true,
        file: file
    )
    // A run's cost varies fivefold with the topics and clients that its seed draws; 5 draws few.
    let seeds: ClosedRange<UInt64> = interleaves ? 1...1_000 : 5...1_000
    return seeds.filter { (Scheduling(seed: $0) == .interleaving) == interleaves }
}

/// The seed of a scripted run that needs no search.
func firstSeed(file: StaticString = #fileID) -> UInt64 { scriptedSeeds(file: file)[0] }
