import ClusterMetadata
import ControlPlane
import NodeClient
import Platform

/// Runs the sweeps of one table beside its commits, and none once an idle table has no garbage left.
final class TableSweeper: @unchecked Sendable {
    // Unchecked: confined to the first event loop.
    private enum State {
        case waiting(until: MonotonicTime)
        case running
        /// `hasListed`: the folder was searched.
        case ended(hasListed: Bool)
    }

    /// Why the last sweep failed.
    private(set) var failure: String?
    private let node: TableNode
    private var state: State
    /// The versions that the last complete sweep has kept.
    private var swept: (head: TableVersion?, base: TableVersion?)?

    init(on node: TableNode) {
        self.node = node
        // The first sweep comes early, or a table whose writer changes often would never have one.
        state = .waiting(until: node.now + node.options.shortSweepInterval)
    }

    /// Begins a sweep if one is due; returns true once after each search of the folder.
    ///
    /// The caller then checks the published version, which a delayed write may have set back.
    func check(_ table: TopicTable) -> Bool {
        node.cluster.loop.preconditionInEventLoop()
        switch state {
        case .waiting(let time) where node.now >= time:
            state = .running
            Task(executorPreference: node.cluster.loop) { [self] in
                state = .ended(hasListed: await sweep(table.folder))
            }
        case .ended(let hasListed):
            // The health shows a failure until a sweep succeeds.
            let pause =
                failure == nil ? node.options.sweepInterval : node.options.shortSweepInterval
            state = .waiting(until: node.now + pause)
            return hasListed
        case .waiting, .running: break
        }
        return false
    }

    private func sweep(_ folder: String) async -> Bool {
        await node.sweeps.enter()
        defer { node.sweeps.leave() }
        guard let table = node.image.tables[folder], table.keepsRows else { return false }
        let (head, sweep) = (table.progress.head, TableSweep(table: table, node: node))
        guard swept.map({ $0.head != head || $0.base != head }) ?? true else { return false }
        do {
            guard try await !sweep.isPostponed() else { return false }
            let base = try await sweep.base()
            guard swept.map({ $0 != (head, base) }) ?? true else { return false }
            if try await sweep.run(keeping: base) { swept = (head, base) }
            failure = nil
            return true
        } catch {
            failure = "\(error)"
            return false
        }
    }
}
