import Bytes
import Glibc
import Platform

/// Runs a target's seed files and random changes of them, in a build without libFuzzer.
///
/// It has no coverage to guide it, and needs no build of its own: `make test` runs it.
struct SeedMutations {
    private let inputs: [[UInt8]]
    private var generator: SeededGenerator
    private let count: Int
    /// Holds the input that runs, so that it is there after a trap.
    private let lastInput: String

    init(arguments: [String]) {
        guard arguments.count > 3, let seed = UInt64(arguments[0]), let count = Int(arguments[1])
        else { finding("usage: SEED COUNT FILE-FOR-THE-LAST-INPUT SEED-FILE...") }
        generator = SeededGenerator(seed: seed)
        self.count = count
        lastInput = arguments[2]
        inputs = arguments.dropFirst(3).map(Self.read)
    }

    mutating func run(_ target: FuzzProgram.Target) {
        guard let file = fopen(lastInput, "w") else { finding("\(lastInput) cannot be written") }
        defer { fclose(file) }
        for round in 0..<inputs.count + count {
            var input = inputs[round % inputs.count]
            if round >= inputs.count { for _ in 0...generator.below(4) { change(&input) } }
            require(
                pwrite(fileno(file), input, input.count, 0) == input.count
                    && ftruncate(fileno(file), input.count) == 0,
                "\(lastInput) cannot be written"
            )
            target(ByteSlice(input))
        }
    }

    private mutating func change(_ input: inout [UInt8]) {
        let start = generator.below(input.count + 1)
        let range = start..<min(input.count, start + 1 + generator.below(4))
        switch generator.below(6) {
        case 0: for index in range { input[index] = UInt8(generator.below(256)) }
        case 1: for index in range.prefix(1) { input[index] ^= 1 << generator.below(8) }
        // The limits of lengths and counts.
        case 2:
            let byte = [0x00, 0x7F, 0x80, 0xFF][generator.below(4)] as UInt8
            for index in range { input[index] = byte }
        case 3: input.removeSubrange(range)
        case 4: input.insert(contentsOf: input[range], at: start)
        default:
            let other = inputs[generator.below(inputs.count)]
            input.replaceSubrange(start..., with: other.suffix(generator.below(other.count + 1)))
        }
    }

    private static func read(_ path: String) -> [UInt8] {
        guard let file = fopen(path, "r") else { finding("\(path) cannot be read") }
        defer { fclose(file) }
        var bytes: [UInt8] = []
        while let byte = UInt8(exactly: fgetc(file)) { bytes.append(byte) }
        return bytes
    }
}
