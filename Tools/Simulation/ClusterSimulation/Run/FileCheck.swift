import Inspection
import Platform
import Simulator

/// Verifies the files of a running node, as `chronik-server inspect` would after a kill.
enum FileCheck {
    /// One line for each damaged or missing file, and each that the inspection disowns.
    ///
    /// A damaged WAL file is never repaired, only retired in time, so it counts only if no fault
    /// caused it.
    static func damage(on node: SimulatedNode, in world: ClusterWorld) -> [String] {
        let excusesWAL = world.faults.damagesWAL && node === world.victim
        do {
            return try DirectoryInspection("/data", files: node.disk.copy()).findings
                .filter { $0.severity == .damage || $0.isForeignFile }
                .filter { !excusesWAL || !$0.path.hasPrefix("/data/wal") }
                .map { "\($0.path) of node \(node.id): \($0.message)" }
        } catch {
            return ["the files of node \(node.id) cannot be inspected: \(error)"]
        }
    }
}
