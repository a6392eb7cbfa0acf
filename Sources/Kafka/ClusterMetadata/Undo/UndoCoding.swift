import Bytes
import KafkaWire

extension UndoRecord: BinaryCodable {
    package static let layout = Layout<Self>(cases: [
        Case(1, Self.act) { if case .act(let act) = $0 { act } else { nil } },
        Case(2, Self.end) { if case .end(let id, let ending) = $0 { (id, ending) } else { nil } },
        Case(3, Self.topic) {
            if case .topic(let id, let name, let directory) = $0 {
                (id, name, directory)
            } else {
                nil
            }
        },
        Case(4, Self.rename) { if case .rename(let id, let name) = $0 { (id, name) } else { nil } },
        Case(5, Self.nextID) { if case .nextID(let id) = $0 { id } else { nil } },
        Case(6, Self.deferredMarker) {
            if case .deferredMarker(let id, let marker) = $0 { (id, marker) } else { nil }
        },
        Case(20, Self.positions) {
            if case .positions(let id, let state) = $0 { (id, state) } else { nil }
        },
        Case(30, Self.remains) { if case .remains(let remains) = $0 { remains } else { nil } },
        Case(31, Self.endedEarly) {
            if case .endedEarly(let act, let ending) = $0 { (act, ending) } else { nil }
        },
        Case(40, Self.joined) {
            if case .joined(let id, let principal) = $0 { (id, principal) } else { nil }
        },
    ])
}

extension UndoCommand: BinaryCodable {
    package static let layout = Layout<Self>(cases: [
        Case(1, Self.deleteRecords) {
            if case .deleteRecords(let id, let node, let isMirror) = $0 {
                (id, node, isMirror)
            } else {
                nil
            }
        },
        Case(2, Self.begin) { if case .begin(let id, let name) = $0 { (id, name) } else { nil } },
        Case(3, Self.purge) {
            if case .purge(let id, let isTiered) = $0 { (id, isTiered) } else { nil }
        },
        Case(4, Self.finish) {
            if case .finish(let id, let count) = $0 { (id, count) } else { nil }
        },
        Case(5, .expire),
        Case(6, Self.yield) { if case .yield(let id) = $0 { id } else { nil } },
        Case(7, Self.keepCopy) { if case .keepCopy(let id) = $0 { id } else { nil } },
        Case(8, Self.deferMarker) {
            if case .deferMarker(let id, let marker) = $0 { (id, marker) } else { nil }
        },
        Case(20, Self.beginWith) {
            if case .beginWith(let choices, let id, let name) = $0 {
                (choices, id, name)
            } else {
                nil
            }
        },
        Case(21, Self.setPositions) {
            if case .setPositions(let id, let state) = $0 { (id, state) } else { nil }
        },
        Case(30, Self.erase) {
            if case .erase(let topic, let targets) = $0 { (topic, targets) } else { nil }
        },
    ])
}

extension UndoAct: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        \.id,
        \.kind,
        \.topicID,
        \.topic,
        \.principal,
        \.time,
        \.lastTime,
        \.state,
        \.wasTiered
    )
}

extension UndoAct.State: BinaryCodable {
    package static let layout = Layout<Self>(cases: [
        Case(1, .kept),
        Case(2, Self.undoing) { if case .undoing(let name) = $0 { name } else { nil } },
        Case(3, Self.purging) { if case .purging(let since) = $0 { since } else { nil } },
    ])
}

extension UndoAct.Kind: BinaryCodable {
    package static let layout = Layout<Self>(cases: [
        Case(1, .topicDeletion),
        Case(2, Self.recordDeletion) {
            if case .recordDeletion(let nodes) = $0 { nodes } else { nil }
        },
        Case(3, .mirrorStart),
        Case(4, Self.retention) { if case .retention(let values) = $0 { values } else { nil } },
        Case(5, Self.compaction) {
            if case .compaction(let values, let copy) = $0 { (values, copy) } else { nil }
        },
        Case(6, Self.tableDeletion) {
            if case .tableDeletion(let values, let folder) = $0 { (values, folder) } else { nil }
        },
    ])
}

extension UndoAct.PreviousValue: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        fields: Field(\.key, as: knownKey),
        Field(\.value),
        Field(\.wasSet)
    )

    private static let knownKey = String.layout.require(
        { TopicConfigurationKey.named($0) != nil },
        else: { _ in .unexpectedNull(field: "topic configuration") }
    )
}
