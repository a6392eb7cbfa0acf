import Bytes
import KafkaWire

// Layouts, in the fields of `MetadataFields.swift`: a struct is its properties in their order, and an
// enum is kind u8 | the case's values. An absent number is -1.

extension LinkRecord {
    func write(to writer: inout ByteWriter) {
        switch self {
        case .link(let link):
            writer.write(UInt8(1))
            link.write(to: &writer)
        case .removeLink(let id):
            writer.write(UInt8(2))
            writer.write(id)
        case .mirror(let topicID, let mirror):
            writer.write(UInt8(3))
            writer.write(topicID)
            writer.write(mirror.linkID)
            writer.write(mirror.sourceTopicID)
            writer.write(flag: mirror.wasPrimary)
            mirror.state.write(to: &writer)
        case .released(let linkID, let topic, let release):
            writer.write(UInt8(release == .unknown ? 4 : release == .failedOver ? 20 : 21))
            writer.write(linkID)
            writer.write(text: topic)
            if case .promoted(let offsets) = release { writer.write(offsets) }
        case .reclaimed(let linkID, let topic):
            writer.write(UInt8(22))
            writer.write(linkID)
            writer.write(text: topic)
        case .terms(let linkID, let terms):
            writer.write(UInt8(23))
            writer.write(linkID)
            terms.write(to: &writer)
        case .moveAside(let topicID):
            writer.write(UInt8(5))
            writer.write(topicID)
        case .producerIDFloor(let floor):
            writer.write(UInt8(6))
            writer.write(floor)
        case .copied(let linkID, let rule):
            writer.write(UInt8(7))
            writer.write(linkID)
            rule.write(to: &writer)
        case .sourceBrokers(let linkID, let brokers):
            writer.write(UInt8(12))
            writer.write(linkID)
            writer.write(list: brokers) { $0.write($1) }
        }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        switch try reader.read(UInt8.self) {
        case 1: self = .link(try ClusterLink(from: &reader))
        case 2: self = .removeLink(id: try reader.readUUID())
        case 3:
            self = .mirror(
                topicID: try reader.readUUID(),
                TopicMirror(
                    linkID: try reader.readUUID(),
                    sourceTopicID: try reader.readUUID(),
                    wasPrimary: try reader.readFlag(),
                    state: try TopicMirror.State(from: &reader)
                )
            )
        case 4: self = .released(linkID: try reader.readUUID(), topic: try reader.readText())
        case 20:
            self = .released(
                linkID: try reader.readUUID(),
                topic: try reader.readText(),
                .failedOver
            )
        case 21:
            self = .released(
                linkID: try reader.readUUID(),
                topic: try reader.readText(),
                .promoted(offsets: try reader.read())
            )
        case 22: self = .reclaimed(linkID: try reader.readUUID(), topic: try reader.readText())
        case 23: self = .terms(linkID: try reader.readUUID(), try PromotionTerms(from: &reader))
        case 5: self = .moveAside(topicID: try reader.readUUID())
        case 6: self = .producerIDFloor(try reader.read())
        case 7: self = .copied(linkID: try reader.readUUID(), try SecurityRecord(from: &reader))
        case 12: self = .sourceBrokers(linkID: try reader.readUUID(), try reader.readEndpoints())
        case let other: throw .unsupportedVersion(Int16(other))
        }
    }
}

extension LinkCommand {
    func write(to writer: inout ByteWriter) {
        switch self {
        case .create(let link):
            writer.write(UInt8(1))
            link.write(to: &writer)
        case .replace(let old, let new):
            writer.write(UInt8(2))
            old.write(to: &writer)
            new.write(to: &writer)
        case .delete(let id):
            writer.write(UInt8(3))
            writer.write(id)
        case .addTopics(let linkID, let mirrors):
            writer.write(UInt8(4))
            writer.write(linkID)
            writer.write(list: mirrors) { writer, new in
                writer.write(new.topic)
                writer.write(new.sourceTopicID)
                writer.write(new.sourceEpoch)
                writer.write(flag: new.replacing != nil)
                if let old = new.replacing { writer.write(old) }
            }
        case .addPartitions(let growths):
            writer.write(UInt8(5))
            writer.write(list: growths) { $0.write($1) }
        case .rejoin(let linkID, let topics):
            writer.write(UInt8(6))
            writer.write(linkID)
            writer.write(list: topics) { writer, topic in
                writer.write(topic.topicID)
                writer.write(topic.sourceTopicID)
                writer.write(list: topic.offsets) { $0.write($1) }
                writer.write(topic.promotedAt)
                writer.write(flag: topic.mayMoveAside)
            }
        case .transition(let steps):
            writer.write(UInt8(7))
            writer.write(steps)
        case .promotion(let linkID, let terms, let steps):
            writer.write(UInt8(20))
            writer.write(linkID)
            terms.write(to: &writer)
            writer.write(steps)
        case .reclaim(let linkID, let topics):
            writer.write(UInt8(21))
            writer.write(linkID)
            writer.write(list: topics) { $0.write(text: $1) }
        case .fail(let topicID, let reason):
            writer.write(UInt8(8))
            writer.write(topicID)
            writer.write(text: reason)
        case .raiseProducerIDs(let id):
            writer.write(UInt8(9))
            writer.write(id)
        case .followRules(let linkID, let rules):
            writer.write(UInt8(10))
            writer.write(linkID)
            writer.write(rules)
        case .adoptRules(let linkID, let rules):
            writer.write(UInt8(11))
            writer.write(linkID)
            writer.write(rules)
        case .rememberBrokers(let link, let brokers):
            writer.write(UInt8(15))
            link.write(to: &writer)
            writer.write(list: brokers) { $0.write($1) }
        }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        switch try reader.read(UInt8.self) {
        case 1: self = .create(try ClusterLink(from: &reader))
        case 2:
            self = .replace(try ClusterLink(from: &reader), with: try ClusterLink(from: &reader))
        case 3: self = .delete(id: try reader.readUUID())
        case 4:
            self = .addTopics(
                linkID: try reader.readUUID(),
                try reader.readList(elementBytes: 53) { (reader) throws(MalformedBytes) in
                    NewMirror(
                        try ByteReader.readTopicCreation(&reader),
                        sourceTopicID: try reader.readUUID(),
                        sourceEpoch: try reader.read(),
                        replacing: try reader.readFlag() ? try reader.readUUID() : nil
                    )
                }
            )
        case 5: self = .addPartitions(try reader.readList(elementBytes: 7, ByteReader.readGrowth))
        case 6:
            self = .rejoin(
                linkID: try reader.readUUID(),
                try reader.readList(elementBytes: 45) { (reader) throws(MalformedBytes) in
                    Rejoin(
                        topicID: try reader.readUUID(),
                        sourceTopicID: try reader.readUUID(),
                        offsets: try reader.readOffsets(),
                        promotedAt: try reader.read(),
                        mayMoveAside: try reader.readFlag()
                    )
                }
            )
        case 7: self = .transition(try reader.readTransitions())
        case 20:
            self = .promotion(
                linkID: try reader.readUUID(),
                try PromotionTerms(from: &reader),
                try reader.readTransitions()
            )
        case 21: self = .reclaim(linkID: try reader.readUUID(), topics: try reader.readTexts())
        case 8: self = .fail(topicID: try reader.readUUID(), reason: try reader.readText())
        case 9: self = .raiseProducerIDs(above: try reader.read())
        case 10:
            self = .followRules(linkID: try reader.readUUID(), try reader.readSecurityRecords())
        case 11:
            self = .adoptRules(linkID: try reader.readUUID(), try reader.readSecurityRecords())
        case 15:
            self = .rememberBrokers(of: try ClusterLink(from: &reader), try reader.readEndpoints())
        case let other: throw .unsupportedVersion(Int16(other))
        }
    }
}

extension ClusterLink {
    /// Set in the byte of the state if a retention follows it.
    private static let hasRetention: UInt8 = 0x80

    fileprivate func write(to writer: inout ByteWriter) {
        writer.write(id)
        writer.write(text: name)
        writer.write(text: sourceClusterID)
        writer.write(list: bootstrap) { $0.write($1) }
        writer.write(optionalText: credentials)
        for patterns in [topics.include, topics.exclude, groups.include, groups.exclude] {
            writer.write(list: patterns) { $0.write(text: $1) }
        }
        writer.write(list: extras.map(\.rawValue).sorted()) { $0.write($1) }
        writer.write(bytesPerSecond ?? -1)
        writer.write(startTime ?? -1)
        writer.write(state.rawValue | (retention == nil ? 0 : Self.hasRetention))
        if let retention { writer.write(retention) }
    }

    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        self.init(
            id: try reader.readUUID(),
            name: try reader.readText(),
            sourceClusterID: try reader.readText(),
            bootstrap: try reader.readEndpoints()
        )
        credentials = try reader.readOptionalText()
        topics = NameFilter(include: try reader.readTexts(), exclude: try reader.readTexts())
        groups = NameFilter(include: try reader.readTexts(), exclude: try reader.readTexts())
        let listed = try reader.readList(elementBytes: 1) { (reader) throws(MalformedBytes) in
            try reader.readCase(of: Extra.self)
        }
        extras = Set(listed)
        bytesPerSecond = try reader.readOptionalNumber()
        startTime = try reader.readOptionalNumber()
        let raw: UInt8 = try reader.read()
        guard let known = State(rawValue: raw & ~Self.hasRetention) else {
            throw .unsupportedVersion(Int16(raw))
        }
        state = known
        if raw & Self.hasRetention != 0 { retention = try reader.read(Int64.self) }
    }
}

extension TopicMirror.State {
    fileprivate func write(to writer: inout ByteWriter) {
        switch self {
        case .mirroring: writer.write(UInt8(1))
        case .paused: writer.write(UInt8(2))
        case .failed(let reason):
            writer.write(UInt8(3))
            writer.write(text: reason)
        case .rejoining(let offsets, let promotedAt, let mayMoveAside):
            writer.write(UInt8(4))
            writer.write(list: offsets) { $0.write($1) }
            writer.write(promotedAt)
            writer.write(flag: mayMoveAside)
        case .promoting(let promotion):
            writer.write(UInt8(5))
            writer.write(promotion.startedAt)
            writer.write(flag: promotion.isForced)
            writer.write(promotion.step.rawValue)
        case .promoted(let result):
            writer.write(UInt8(6))
            result.write(to: &writer)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        switch try reader.read(UInt8.self) {
        case 1: self = .mirroring
        case 2: self = .paused
        case 3: self = .failed(reason: try reader.readText())
        case 4:
            self = .rejoining(
                offsets: try reader.readOffsets(),
                promotedAt: try reader.read(),
                mayMoveAside: try reader.readFlag()
            )
        case 5:
            var promotion = Promotion(startedAt: try reader.read(), isForced: try reader.readFlag())
            promotion.step = try reader.readCase(of: Promotion.Step.self)
            self = .promoting(promotion)
        case 6: self = .promoted(try PromotionResult(from: &reader))
        case let other: throw .unsupportedVersion(Int16(other))
        }
    }
}

extension PromotionResult {
    fileprivate func write(to writer: inout ByteWriter) {
        writer.write(time)
        writer.write(flag: isForced)
        writer.write(list: partitions) {
            $0.write($1.offset)
            // Release 0.3.0 reads every negative end as unknown.
            $0.write($1.sourceEnd >= 0 ? $1.sourceEnd : -2 - $1.lastSeenEnd)
        }
        writer.write(list: aborted) {
            $0.write($1.partition)
            $0.write($1.producerID)
            $0.write($1.firstOffset)
        }
        writer.write(abortedCount)
    }

    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        self.init(
            time: try reader.read(),
            isForced: try reader.readFlag(),
            partitions: try reader.readList(elementBytes: 16) { (reader) throws(MalformedBytes) in
                let (offset, end): (Int64, Int64) = (try reader.read(), try reader.read())
                return Partition(offset: offset, sourceEnd: end, lastSeenEnd: -2 - min(end, -1))
            },
            aborted: try reader.readList(elementBytes: 20) { (reader) throws(MalformedBytes) in
                AbortedTransaction(
                    partition: try reader.read(),
                    producerID: try reader.read(),
                    firstOffset: try reader.read()
                )
            }
        )
        abortedCount = try reader.read()
    }
}

extension ByteWriter {
    fileprivate mutating func write(_ steps: [LinkCommand.Transition]) {
        write(list: steps) { writer, step in
            writer.write(step.topicID)
            step.from.write(to: &writer)
            step.to.write(to: &writer)
        }
    }
}

extension ByteReader {
    fileprivate mutating func readTransitions() throws(MalformedBytes) -> [LinkCommand.Transition] {
        try readList(elementBytes: 18) { (reader) throws(MalformedBytes) in
            LinkCommand.Transition(
                try reader.readUUID(),
                from: try TopicMirror.State(from: &reader),
                to: try TopicMirror.State(from: &reader)
            )
        }
    }

    package mutating func readTexts() throws(MalformedBytes) -> [String] {
        try readList(elementBytes: 2) { (reader) throws(MalformedBytes) in try reader.readText() }
    }

    fileprivate mutating func readOffsets() throws(MalformedBytes) -> [Int64] {
        try readList(elementBytes: 8) { (reader) throws(MalformedBytes) in try reader.read() }
    }

    package mutating func readOptionalNumber() throws(MalformedBytes) -> Int64? {
        let number: Int64 = try read()
        return number == -1 ? nil : number
    }
}

extension ByteReader {
    fileprivate mutating func readEndpoints() throws(MalformedBytes) -> [BrokerEndpoint] {
        try readList(elementBytes: 4) { (reader) throws(MalformedBytes) in
            try reader.readEndpoint()
        }
    }
}
