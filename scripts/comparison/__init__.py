"""The parts of scripts/benchmark, which gives several brokers the same loads by turns."""
