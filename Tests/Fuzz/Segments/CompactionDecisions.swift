import Bytes
import FuzzDriver
import KafkaProtocol

@testable import LogStorage

/// Any stored compaction state, and any commands after it: offsets never go back.
enum CompactionDecisions {
    static func check(_ input: inout FuzzInput) {
        let stored = try? CompactionState(decoding: input.slice(input.below(1_024)))
        var state = stored ?? CompactionState()
        var reader = ByteReader(input.rest())
        while let command = try? CompactionCommand(from: &reader) {
            let before = state
            state.apply(command, logEnd: Offset(1 << 40))
            require(
                state.upTo >= before.upTo && state.dropBefore >= before.dropBefore,
                "\(command) moves \(before) back"
            )
            require(
                (try? CompactionState(decoding: state.encoded())) == state,
                "\(state) changes when it is stored"
            )
            guard stored == nil else { continue }
            require(
                state.dropBefore <= state.cleanEverywhere && state.cleanEverywhere <= state.upTo,
                "the offsets of \(state) are out of order"
            )
            var repeated = state
            repeated.apply(command, logEnd: Offset(1 << 40))
            require(repeated == state, "\(command) has an effect when it is repeated")
        }
    }
}
