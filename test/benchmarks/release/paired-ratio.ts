/** Estimates a ratio from independent paired measurements. Pure. */

export interface RatioEstimate {
  /** The geometric mean. */
  readonly ratio: number;
  /** The 95% confidence interval, by Student's t on the logarithms. It is NaN for a single pair. */
  readonly low: number;
  readonly high: number;
}

/** The 97.5% quantiles of the t distribution, for 1 to 9 degrees of freedom. */
const T_QUANTILES = [12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262];

export function estimateRatio(ratios: readonly number[]): RatioEstimate {
  const { length } = ratios;
  const logarithms = ratios.map(Math.log);
  const mean = logarithms.reduce((sum, each) => sum + each, 0) / length;
  const variance = logarithms.reduce((sum, each) => sum + (each - mean) ** 2, 0) / (length - 1);
  // Beyond the table, this approximation is within 1%.
  const quantile = T_QUANTILES[length - 2] ?? 1.96 + 2.6 / (length - 1);
  const margin = quantile * Math.sqrt(variance / length);
  return { ratio: Math.exp(mean), low: Math.exp(mean - margin), high: Math.exp(mean + margin) };
}
