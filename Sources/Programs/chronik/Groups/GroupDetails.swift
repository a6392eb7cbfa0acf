import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

extension GroupProgress {
    /// The output of `describe`: the same first fields for every group, then those of its kind.
    func details(coordinator: Int32?, warnings: [String]) -> Details {
        var details = Details([
            "group": .name(group.id), "protocol": .text(group.protocolName),
            "state": .name(group.state),
            "assignor": .name(group.assignor.isEmpty ? nil : group.assignor),
            "coordinator": .integer(coordinator), "lag": .integer(lag),
        ])
        let offsets = Table(GroupLag.columns, rows: positions.map(GroupLag.row))
        switch group.kind {
        case .classic, .consumer: details.tables = [("members", members()), ("offsets", offsets)]
        case .share:
            details.fields += Self.figures(of: positions)
            details.tables = [
                ("members", members()), ("offsets", shareOffsets),
                ("warnings", Table(["warning"], rows: warnings.map { [.text($0)] })),
            ]
        case .streams(let topology):
            details.fields.append(("topology_epoch", .integer(topology?.epoch)))
            let members = members(adding: ["process", "active_tasks", "standby_tasks"]) {
                [
                    .name($0.tasks?.process), .tasks($0.tasks?.active ?? []),
                    .tasks($0.tasks?.standby ?? []),
                ]
            }
            details.tables = [
                ("topology", Self.table(of: topology)), ("members", members), ("offsets", offsets),
            ]
        }
        return details
    }

    private func members(
        adding columns: [String] = [],
        cells: (GroupInfo.Member) -> [Cell] = { _ in [] }
    ) -> Table {
        Table(
            ["member", "instance", "client", "host", "partitions"] + columns,
            rows: group.members.sorted { $0.id < $1.id }.map {
                [
                    .name($0.id), .name($0.instanceID), .name($0.clientID), .name($0.host),
                    .partitions($0.partitions),
                ] + cells($0)
            }
        )
    }

    /// The admin port's figures, each for one partition or all; `nil` if a partition's figure is
    /// unknown.
    private static var shareFigures: [(name: String, value: ([ShareFigures]) -> Cell?)] {
        func sum(_ figure: @escaping (ShareFigures) -> Int64?) -> ([ShareFigures]) -> Cell? {
            { $0.map(figure).total.map { .integer($0) } }
        }
        func oldest(_ partitions: [ShareFigures]) -> Cell? {
            let ages = partitions.compactMap(\.oldestAgeMilliseconds)
            return ages.count < partitions.count ? nil : .duration(ages.max())
        }
        return [
            ("in_flight", sum(\.inFlight)), ("waiting", sum(\.waiting)),
            ("redeliveries", sum(\.redeliveries)), ("dead_letters", sum(\.deadLetters)),
            ("oldest_age", oldest), ("ready", sum(\.ready)), ("owed_letters", sum(\.archiving)),
            ("expired", sum(\.expired)), ("discarded", sum(\.discarded)),
        ]
    }

    private static func figures(of positions: [Position]) -> [(name: String, value: Cell)] {
        let started = positions.compactMap(\.share)
        return shareFigures.map { name, value in
            (name, started.isEmpty ? .none : value(started) ?? Cell(text: "unknown", json: .null))
        }
    }

    private var shareOffsets: Table {
        Table(
            ["topic", "partition", "start", "end", "lag"] + Self.shareFigures.map(\.name),
            rows: positions.map { position in
                let row: [Cell] = [
                    .name(position.partition.topic), .integer(position.partition.partition),
                    .integer(position.committed), .integer(position.end), .integer(position.lag),
                ]
                return row + Self.figures(of: [position]).map(\.value)
            }
        )
    }

    private static func table(of topology: StreamsGroupDescribeResponse.Topology?) -> Table {
        Table(
            ["subtopology", "sources", "repartition_sources", "repartition_sinks", "changelogs"],
            rows: (topology?.subtopologies ?? []).map { part in
                let topics = [
                    part.sourceTopics, part.repartitionSourceTopics.map(\.name),
                    part.repartitionSinkTopics, part.stateChangelogTopics.map(\.name),
                ]
                return [.name(part.subtopologyId)] + topics.map { .list($0.map(Cell.name)) }
            }
        )
    }
}

extension Cell {
    /// Seconds for people, milliseconds for programs.
    fileprivate static func duration(_ milliseconds: Milliseconds?) -> Cell {
        milliseconds.map {
            Cell(text: Decimals.text($0.fractionalSeconds, 1) + " s", json: .integer($0.rawValue))
        } ?? .none
    }

    fileprivate static func tasks(_ names: [String]) -> Cell { .list(names.map(Cell.name)) }
}
