import FuzzDriver

/// Group scenarios, which `CoordinatorRun` reads step by step.
enum GroupSeeds {
    static func all() -> [FuzzProgram.Seed] {
        let join: [UInt8] = [0, 2, 0, 0, 10, 0, 100, 0]
        let joinAgain: [UInt8] = [0, 9, 0, 64, 0, 10, 0, 100, 0]
        let joinNew: [UInt8] = [0, 9, 0, 0, 0, 10, 0, 100, 0]
        let joinStatic: [UInt8] = [0, 9, 0, 0, 200, 10, 0, 100, 0]
        let wait: [UInt8] = [10, 0, 60]
        let sync: [UInt8] = [2, 0, 64, 1, 0] + [UInt8](repeating: 7, count: 8)
        let written: [UInt8] = [8, 0]
        let commit: [UInt8] = [5, 0, 64, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 9, 0]
        let simple: [UInt8] = [5, 1, 0, 255, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 9, 0]
        let heartbeat: [UInt8] = [3, 0, 64, 1, 0]
        let leave: [UInt8] = [4, 5, 0, 1, 64, 0]
        let long: [UInt8] = [11, 255, 255]
        let topic: [UInt8] = [0xb3, 0, 0xb3, 0]
        let arrive: [UInt8] = [0xb0, 0, 0, 0, 0, 0xa3, 7, 0, 100, 1, 0]
        let byPattern: [UInt8] = [0xb0, 0, 0, 0, 0, 0xa3, 13, 0, 100, 0, 0, 0, 1]
        let report: [UInt8] = [0xb0, 1, 0, 64, 0, 0, 4, 0]
        let depart: [UInt8] = [0xb0, 1, 0, 64, 0, 0xa2, 0]
        let classic: [UInt8] = [0xb4, 2, 0, 0, 10, 0, 100, 0, 1, 0]
        let assign: [UInt8] = [0xb5, 0, 64, 1, 0, 3]
        let share: [UInt8] = [0x90, 0, 0, 0, 1] + written + written
        let confirm: [UInt8] = [0x95, 0, 0] + written
        let quit: [UInt8] = [0x90, 0, 0, 0xa2, 8] + written
        let reset: [UInt8] = [0x93, 0, 1, 1, 9] + written
        let forget: [UInt8] = [0x94, 0, 1] + written
        // One subtopology reads "orders", with "payments" as its changelog.
        let threads: [[UInt8]] = [0, 1].map { [0xd0, 0, $0, 0, 2, 0, 1, 0, 0, 2, 0] + written }
        let owning = { (member: UInt8, tasks: UInt8) in [0xd0, 0, member, 0, 1, tasks, 0] + written
        }
        let wordCount: [UInt8] =
            [0xd0, 0, 0, 0, 0, 5, 1, 4, 0, 0, 1, 0, 2, 0, 4, 8, 1, 1] + written
        let shutDown: [UInt8] = [0xd0, 0, 0, 0xa2, 32] + written
        return [
            (
                "streams-members",
                Array(
                    [
                        topic, [0xb3, 1, 0xb3, 1], threads[0], wait, owning(0, 0), threads[1],
                        owning(0, 3), wait, owning(0, 3), owning(0, 1), owning(1, 0), [0xb7],
                        shutDown, owning(1, 2),
                    ].joined()
                )
            ),
            ("streams-topology", Array([wordCount, topic, [0xb3, 1], owning(0, 0)].joined())),
            (
                "share-members",
                Array(
                    [topic, share, confirm, share, [0xb7], share, [10, 255, 255], written].joined()
                )
            ),
            (
                "share-offsets",
                Array(
                    [
                        topic, share, confirm, quit, reset, confirm, forget, confirm, reset,
                        [7, 1, 0], written, confirm, confirm, written,
                    ].joined()
                )
            ),
            (
                "one-member",
                join + wait + sync + written + heartbeat + commit + written + leave + wait
            ),
            ("known-member", joinNew + joinAgain + wait + sync + written + commit + written),
            (
                "static-member",
                joinStatic + wait + sync + written + joinStatic + written + heartbeat
            ),
            (
                "two-members",
                join + join + wait + sync + written + join + heartbeat + sync + written
            ),
            ("simple-commits", simple + written + simple + written + [7, 2, 1, 1] + written),
            ("failed-write", join + wait + sync + [8, 3] + joinAgain + wait + sync + written),
            (
                "expired",
                simple + written + long + written + join + wait + [10, 255, 255] + written
            ),
            (
                "deleted",
                simple + written + [7, 1, 1] + written + simple + written + [7, 0] + written
            ),
            ("not-awaited", join + wait + sync),
            (
                "consumer-members",
                Array(
                    [
                        topic, arrive, written, arrive, written, wait, report, written, depart,
                        written, [0xb7],
                    ].joined()
                )
            ),
            (
                "consumer-pattern",
                Array([topic, byPattern, written, [0xb6], written, report, written].joined())
            ),
            (
                "migration",
                Array(
                    [
                        topic, classic, wait, assign, written, arrive, written, written, report,
                        written, depart, written, written,
                    ].joined()
                )
            ),
        ]
    }
}
