import Coordinators
import NodeCore
import Platform

/// Logs the events of the groups in one partition of `__consumer_offsets`.
struct GroupLog: GroupObserver {
    private let log: EventLog

    init(clock: any Clock) { log = EventLog(Logger("groups"), clock: clock) }

    func observe(_ event: GroupEvent, of id: String) {
        let group = EventLog.value(id)
        switch event {
        case .rebalanced(let type, let epoch, let members):
            log.info(
                members == 0 ? "a group has no members" : "a group rebalanced",
                [
                    "group": group, "type": type.rawValue, "epoch": "\(epoch)",
                    "members": "\(members)",
                ]
            )
        case .timedOut(let member):
            log.info(
                "a group's member timed out",
                ["group": group, "member": EventLog.value(member)]
            )
        case .removed: log.info("a group was deleted, or has expired", ["group": group])
        case .yielded(let acts):
            log.info(
                "positions that were saved for undo were dropped to free memory; raise memory.bytes",
                ["acts": "\(acts)"]
            )
        }
    }
}
