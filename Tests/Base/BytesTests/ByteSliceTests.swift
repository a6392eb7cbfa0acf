import TestSupport
import Testing

@testable import Bytes

struct ByteSliceTests {
    private let numbers = ByteSlice((0..<100).map { UInt8($0) })

    @Test func `a slice of a slice shares its memory`() {
        let part = numbers[10..<50]
        let inner = part[5..<8]
        expectEqual(inner.array, [15, 16, 17])
        #expect(inner.owner === numbers.owner)
        expectTrue(inner[0] == 15 && inner[2] == 17)
    }

    @Test func `an empty slice holds on to nothing`() {
        expectNil(numbers[50..<50].owner)
        expectNil(ByteSlice([]).owner)
        #expect(ByteSlice("").isEmpty)
        expectEqual(ByteSlice().array, [])
        #expect(numbers[100..<100].isEmpty)
    }

    @Test func `prefix and dropFirst stop at the end`() {
        expectEqual(numbers.prefix(3).array, [0, 1, 2])
        expectEqual(numbers.prefix(1000), numbers)
        expectEqual(numbers.dropFirst(97).array, [97, 98, 99])
        #expect(numbers.dropFirst(1000).isEmpty)
        expectTrue(ByteSlice().prefix(1).isEmpty)
        expectTrue(ByteSlice().dropFirst(1).isEmpty)
    }

    @Test func `the memory stays allocated as long as any part of it is used`() {
        final class Witness {
            let body: () -> Void
            let bytes = ByteStorage(capacity: 8)
            init(_ body: @escaping () -> Void) { self.body = body }
            deinit { body() }
        }
        nonisolated(unsafe) var isGone = false
        var part = ByteSlice()
        do {
            let witness = Witness { isGone = true }
            let whole = ByteSlice(
                owner: witness,
                start: UnsafeRawPointer(witness.bytes.start),
                count: 8
            )
            part = whole[2..<4]
        }
        expectTrue(!isGone)
        expectEqual(part.count, 2)
        part = ByteSlice()
        expectTrue(isGone)
    }

    @Test func `a copy has memory of its own, no larger than it is`() {
        let copy = numbers[10..<20].copied()
        expectEqual(copy, numbers[10..<20])
        #expect(copy.owner !== numbers.owner)
        expectEqual((copy.owner as? InlineBytes)?.header, 10)
        let large = ByteSlice([UInt8](repeating: 7, count: 9_000))[1..<8_193].copied()
        expectEqual(large.array, [UInt8](repeating: 7, count: 8_192))
        expectEqual((large.owner as? ByteStorage)?.capacity, 8_192)
    }

    @Test func `slices are equal by their bytes`() {
        expectEqual(ByteSlice([1, 2, 3]), ByteSlice([0, 1, 2, 3]).dropFirst(1))
        #expect(ByteSlice([1, 2, 3]) != ByteSlice([1, 2, 4]))
        #expect(ByteSlice([1, 2, 3]) != ByteSlice([1, 2]))
        expectEqual(ByteSlice(), ByteSlice([]))
    }

    @Test func `integers load and patch at any place, in either order`() {
        let bytes = ByteSlice([UInt8](repeating: 0, count: 16))
        for place in 0...8 {
            bytes.patchBigEndian(UInt64(0x0102_0304_0506_0708), at: place)
            expectEqual(bytes.loadBigEndian(at: place, as: UInt64.self), 0x0102_0304_0506_0708)
            expectEqual(bytes.loadLittleEndian(at: place, as: UInt64.self), 0x0807_0605_0403_0201)
            expectTrue(bytes[place] == 1 && bytes[place + 7] == 8)
        }
        bytes.patchBigEndian(Int16(-2), at: 14)
        expectEqual(bytes.dropFirst(14).array, [0xff, 0xfe])
        expectEqual(bytes.loadBigEndian(at: 14, as: Int16.self), -2)
    }

    @Test func `a patch touches its own bytes alone`() {
        let bytes = ByteSlice([UInt8](repeating: 0xaa, count: 12))
        bytes.patchBigEndian(UInt32(0), at: 4)
        expectEqual(bytes.array, [0xaa, 0xaa, 0xaa, 0xaa, 0, 0, 0, 0, 0xaa, 0xaa, 0xaa, 0xaa])
    }

    @Test func `a block for direct access is aligned`() {
        let block = ByteStorage(capacity: 100, alignment: 4096)
        expectEqual(Int(bitPattern: block.start) % 4096, 0)
        expectEqual(block.slice(0..<100).count, 100)
        #expect(ByteStorage(capacity: 0).slice(0..<0).isEmpty)
    }
}

/// What would read or write foreign memory stops the program, in every build.
struct ByteSliceBoundsTests {
    @Test func `a range outside the slice stops the program`() async {
        await #expect(processExitsWith: .failure) { _ = ByteSlice([1, 2, 3])[1..<4] }
    }

    @Test func `a load beyond the end stops the program`() async {
        await #expect(processExitsWith: .failure) {
            _ = ByteSlice([1, 2, 3]).loadBigEndian(at: 0, as: UInt32.self)
        }
    }

    @Test func `a patch beyond the end stops the program`() async {
        await #expect(processExitsWith: .failure) {
            ByteSlice([1, 2, 3]).patchBigEndian(UInt16(0), at: 2)
        }
    }
}
