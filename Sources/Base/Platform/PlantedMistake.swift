#if CHRONIK_PLANT
/// Deliberate bugs that exist only in builds with `CHRONIK_PLANT`.
///
/// They show that the cluster simulation detects such bugs. One is enabled at a time, for the whole
/// process. Those of the Raft core are `PlantedFault`. Each module declares its own in
/// `SimulationHooks.swift`, so adding one rebuilds no lower module.
package struct PlantedMistake: Equatable, Sendable {
    private let line: Int
    private let file: String

    /// Creates a mistake that is identified by the source location of its declaration.
    package init(line: Int = #line, file: String = #fileID) {
        self.line = line
        self.file = file
    }

    // Set once, before the first node is made.
    nonisolated(unsafe) package static var inForce: PlantedMistake?
}
#endif
